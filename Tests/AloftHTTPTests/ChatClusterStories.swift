// The chat on three nodes, as processes that are killed, with real browsers.
import Foundation
import TestSupport
import Testing
import var TestSupport.productsUnderTest
import func TestSupport.freePorts

private let nginx: String = "/usr/sbin/nginx"

/// Three nodes of the chat behind nginx, and a browser that looks at them.
private final class ChatRoom {
  private let folder: URL
  /// Of HTTP, of the cluster and of nginx.
  private let ports: [UInt16]
  /// By number; nginx has 0.
  private var processes: [Int: Process] = [:]
  private let browser: Browser

  init() throws {
    folder = FileManager.default.temporaryDirectory
      .appendingPathComponent("aloft-chat-\(UUID().uuidString)")
    try FileManager.default.createDirectory(at: folder, withIntermediateDirectories: true)
    ports = try freePorts(3)
    browser = try Browser(
      try #require(Browser.path), folder: folder.appendingPathComponent("browser"))
  }

  /// The guide's block in this language.
  private func sample(_ language: String) throws -> Substring {
    let guide: URL = URL(fileURLWithPath: #filePath + "/../../../docs/guides/TOPICS.md")
      .standardized
    let blocks: [String] = try String(contentsOf: guide, encoding: .utf8)
      .components(separatedBy: "```")
    return try #require(blocks.first { $0.hasPrefix(language + "\n") }).dropFirst(language.count)
  }

  /// Runs the guide's script beside the page's own. It collects what it shows in `heard`.
  func runSample(in page: Browser.Page) throws {
    let script: Substring = try sample("js").replacing("'/events", with: "'/rooms/tea")
    _ = try page.value(
      """
      self.heard = [], ((cursorOfThePage, show, location, EventSource) => {\(script)})(
        '', line => heard.push(line), { reload: () => heard.push('reloaded') }, EventSource)
      """)
  }

  /// With the configuration that the guide shows.
  func startProxy() throws {
    let sample: Substring = try sample("nginx")
    let path: String = folder.path + "/nginx.conf"
    try sample.replacing(":8080", with: ":\(ports[0])").replacing(":8000", with: ":\(ports[2])")
      .write(toFile: path, atomically: false, encoding: .utf8)
    let settings: String = "daemon off; master_process off; pid \(folder.path)/nginx.pid;"
    try run(0, URL(fileURLWithPath: nginx), ["-e", "stderr", "-c", path, "-g", settings])
  }

  func start(nodes numbers: [Int]) async throws {
    let program: URL = productsUnderTest.appendingPathComponent("example-chat-cluster")
    for number in numbers { try run(number, program, ["\(number)", "\(ports[0])", "\(ports[1])"]) }
    try await eventually("nodes \(numbers) serve") {
      try numbers.allSatisfy { try String(contentsOf: log($0), encoding: .utf8).contains("serves") }
    }
  }

  private func log(_ number: Int) -> URL { folder.appendingPathComponent("\(number).log") }

  private func run(_ number: Int, _ program: URL, _ arguments: [String]) throws {
    let process = Process()
    process.executableURL = program
    process.currentDirectoryURL = folder
    try Data().write(to: log(number))
    process.standardError = try FileHandle(forWritingTo: log(number))
    process.arguments = arguments
    try process.run()
    processes[number] = process
  }

  func end() {
    browser.close()
    for process in processes.values where process.isRunning {
      kill(process.processIdentifier, SIGKILL)
      process.waitUntilExit()
    }
    try? FileManager.default.removeItem(at: folder)
  }

  func stop(node number: Int, by signal: Int32) async throws {
    let node: Process = try #require(processes[number])
    kill(node.processIdentifier, signal)
    try await eventually("node \(number) has ended") { !node.isRunning }
  }

  /// Opens the page, and goes into a room.
  func enter(_ name: String) async throws -> Browser.Page {
    let page: Browser.Page = try browser.open("http://127.0.0.1:\(ports[2])/#tea")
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
}

@Suite(
  .enabled(
    if: Browser.path != nil && FileManager.default.isExecutableFile(atPath: nginx),
    "needs chromium and nginx"), .timeLimit(.minutes(5)))
struct ChatClusterStories {
  @Test("Through kills, a rolling deploy and an outage, pages show each line once, in one order")
  func killed() async throws {
    let room = try ChatRoom()
    defer { room.end() }
    try room.startProxy()
    try await room.start(nodes: [1, 2, 3])
    let pages = ["anna": try await room.enter("anna"), "bert": try await room.enter("bert")]
    let reader: Browser.Page = try #require(pages["anna"])
    try room.runSample(in: reader)
    var said: [String] = []
    func talk() throws {
      said.append("<i>line</i> & \(said.count)")
      for page in pages.values { try page.say(said[said.count - 1]) }
    }
    func compare() async throws {
      for (name, page) in pages {
        try await eventually("\(name) has all of \(said.count) rounds") {
          try page.lines.count >= 2 + 2 * said.count && page.value("unsent.children.length") == "0"
        }
        #expect(try page.lines.filter { $0.hasPrefix("\(name):") } == said.map { "\(name): \($0)" })
      }
      #expect(try pages["anna"]?.lines == pages["bert"]?.lines)
    }
    for signal in [SIGKILL, SIGTERM] {
      for node in 1...3 {
        try talk()
        try await room.stop(node: node, by: signal)
        try talk()
        try await compare()
        try await room.start(nodes: [node])
      }
    }
    try await eventually("the guide's script has the same lines") {
      try reader.value("heard.join('|')") == reader.lines.joined(separator: "|")
    }

    // After nginx's 502 an EventSource gives up, and the page has to make another.
    for page in pages.values {
      _ = try page.value(
        "EventSource = class extends EventSource { constructor(u) { super(u); self.made = 1 } }")
    }
    for node in 1...3 { try await room.stop(node: node, by: SIGKILL) }
    try talk()
    for page in pages.values {
      try await eventually("the page tries again") { try page.value("self.made") == "1" }
    }
    try await room.start(nodes: [1, 2, 3])
    try await compare()
  }
}
