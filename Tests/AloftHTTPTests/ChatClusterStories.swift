// The chat on three nodes, as processes that are killed, with real browsers.
import Foundation
import TestSupport
import Testing
import var TestSupport.productsUnderTest
import func TestSupport.freePorts

/// Three nodes of the chat, and a browser that looks at them.
private final class ChatRoom {
  private let folder: URL
  private let port: UInt16
  private var nodes: [Process] = []
  private let browser: Browser

  init() throws {
    folder = FileManager.default.temporaryDirectory
      .appendingPathComponent("aloft-chat-\(UUID().uuidString)")
    try FileManager.default.createDirectory(at: folder, withIntermediateDirectories: true)
    let program = productsUnderTest.appendingPathComponent("example-chat-cluster")
    let ports = try freePorts(2)
    port = ports[0]
    browser = try Browser(
      try #require(Browser.path), folder: folder.appendingPathComponent("browser"))
    for number in 1...3 {
      let node = Process()
      node.executableURL = program
      node.currentDirectoryURL = folder
      node.standardOutput = FileHandle.nullDevice
      node.standardError = FileHandle.nullDevice  // It says that it can't serve before three do.
      node.arguments = ["\(number)", "\(ports[0])", "\(ports[1])"]
      try node.run()
      nodes.append(node)
    }
  }

  func end() {
    browser.close()
    for number in 1...3 { kill(node: number) }
    try? FileManager.default.removeItem(at: folder)
  }

  func kill(node number: Int) {
    guard nodes.count >= number, nodes[number - 1].isRunning else { return }
    Foundation.kill(nodes[number - 1].processIdentifier, SIGKILL)
    nodes[number - 1].waitUntilExit()
  }

  /// Opens the page at a node, which may only be starting, and goes into a room.
  func enter(_ name: String, node: Int) async throws -> Browser.Page {
    let address = "http://127.0.0.\(node):\(port)/#tea"
    var page = try browser.open(address)
    try await eventually("the page of node \(node) is there") {
      if try page.value("document.title") == "Aloft chat" { return true }
      page = try browser.open(address)
      return false
    }
    try page.say(name)
    try await eventually("\(name) is in") { try page.lines.contains("\(name) is here") }
    return page
  }
}

extension Browser.Page {
  /// Types a line, and sends it off.
  fileprivate func say(_ text: String) throws {
    _ = try value("form.elements.text.value = '\(text)', form.requestSubmit()")
  }

  fileprivate var lines: [String] {
    get throws {
      try value("[...lines.children].map(line => line.textContent).join('\\n')")
        .split(separator: "\n").map(String.init)
    }
  }

  /// What it says of its connection.
  fileprivate var state: String { get throws { try value("state.textContent") } }
}

func eventually(_ what: String, _ isSo: () throws -> Bool) async throws {
  let end = ContinuousClock.now + .seconds(90)
  while try !isSo() {
    guard ContinuousClock.now < end else { throw TimedOut(what) }
    try await Task.sleep(for: .milliseconds(20))
  }
}

@Suite(.enabled(if: Browser.path != nil, "needs chromium"), .timeLimit(.minutes(5)))
struct ChatClusterStories {
  @Test("Who talks at a node that is killed goes on at another: no line is lost, or shown twice")
  func killed() async throws {
    let room = try ChatRoom()
    defer { room.end() }
    let anna = try await room.enter("anna", node: 1)
    let bert = try await room.enter("bert", node: 2)
    #expect(try bert.state.contains("127.0.0.2"))
    try anna.say("<i>hello</i> & welcome")
    for page in [anna, bert] {
      try await eventually("the greeting arrives") {
        try page.lines.last == "anna: <i>hello</i> & welcome"
      }
    }

    room.kill(node: 2)
    try anna.say("are you there?")
    try bert.say("still here")
    for page in [anna, bert] {
      try await eventually("both lines arrive") {
        try Set(page.lines).isSuperset(of: ["anna: are you there?", "bert: still here"])
      }
    }
    // One more behind them: whatever would come twice has come.
    try bert.say("good")
    for page in [anna, bert] {
      try await eventually("the last line arrives") { try page.lines.last == "bert: good" }
      let all = try page.lines
      #expect(Set(all).count == all.count && !all.contains { $0.hasSuffix("has left") }, "\(all)")
      #expect(try page.value("unsent.children.length") == "0")
    }
    #expect(try anna.lines == bert.lines)
    #expect(try !bert.state.contains("127.0.0.2"))
  }
}
