import Foundation
import TestSupport
import Testing

/// example-web runs as three processes, and a real browser uses its page.
@Suite(.timeLimit(.minutes(5))) struct WebExampleStories {
  private static let source: String = URL(
    fileURLWithPath: #filePath + "/../../../Benchmarks/Examples/example-web"
  ).standardized.path

  @Test("The service has at most 60 lines")
  func length() throws {
    let text = try String(contentsOfFile: Self.source + "/WebService.swift", encoding: .utf8)
    #expect(text.count { $0 == "\n" } <= 60)
  }

  @Test(
    "A login and its feed survive the kill of a node, and a logout ends both",
    .enabled(if: Browser.path != nil, "needs chromium"))
  func killed() async throws {
    let folder: URL = FileManager.default.temporaryDirectory
      .appendingPathComponent("aloft-web-\(UUID().uuidString)")
    try FileManager.default.createDirectory(at: folder, withIntermediateDirectories: true)
    let ports: [UInt16] = try freePorts(6)
    var nodes: [Process] = []
    let browser = try Browser(try #require(Browser.path), folder: folder.appending(path: "browser"))
    defer {
      browser.close()
      for node in nodes where node.isRunning {
        kill(node.processIdentifier, SIGKILL)
        node.waitUntilExit()
      }
      try? FileManager.default.removeItem(at: folder)
    }
    for index in 0..<3 {
      let node = Process()
      node.executableURL = productsUnderTest.appendingPathComponent("example-web")
      node.currentDirectoryURL = folder
      let numbers: [UInt16] = [ports[index], ports[3 + index]] + (index == 0 ? [] : [ports[3]])
      node.arguments = [Self.source + "/public"] + numbers.map(String.init)
      try node.run()
      nodes.append(node)
    }
    // A login needs three voters, and gets 503 until then.
    for port in ports[..<3] {
      try await eventually("port \(port) serves logins") {
        let words: [String] = [
          "curl", "-sfo/dev/null", "-duser=a", "http://127.0.0.1:\(port)/login",
        ]
        let curl: Process = try .run(URL(fileURLWithPath: "/usr/bin/env"), arguments: words)
        curl.waitUntilExit()
        return curl.terminationStatus == 0
      }
    }
    func wait(_ page: Browser.Page, until expression: String, is value: String) async throws {
      try await eventually("\(expression) is \(value)") { (try? page.value(expression)) == value }
    }
    let notes: String = "[...notes.children].map(note => note.textContent).join('|')"
    let isLoggedOut: String = "location.hash === '' && !login.hidden"

    let first: Browser.Page = try browser.open("http://127.0.0.1:\(ports[0])/#notes")
    try await wait(first, until: isLoggedOut + " && document.readyState", is: "complete")
    _ = try first.value("login.elements.user.value = 'Zoë; <b>', login.requestSubmit()")
    try await wait(first, until: "state.textContent", is: "Connected")
    #expect(try first.value("document.cookie").isEmpty)
    // Browsers send a cookie to every port of its host, so the other nodes get the same login.
    let second: Browser.Page = try browser.open("http://127.0.0.1:\(ports[1])/#notes")
    _ = try first.value("add.elements.text.value = '<i>milk</i>', add.requestSubmit()")
    for page in [first, second] { try await wait(page, until: notes, is: "<i>milk</i>") }

    try await expectBadKeysRejected(at: first)

    kill(nodes[0].processIdentifier, SIGKILL)
    let third: Browser.Page = try browser.open("http://127.0.0.1:\(ports[2])/#notes")
    _ = try third.value("add.elements.text.value = 'eggs', add.requestSubmit()")
    for page in [second, third] { try await wait(page, until: notes, is: "<i>milk</i>|eggs") }

    _ = try third.value("logout.click()")
    for page in [second, third] { try await wait(page, until: isLoggedOut, is: "true") }

    // The notes belong to the user, and not to the login.
    try await wait(third, until: "document.readyState", is: "complete")
    _ = try third.value("login.elements.user.value = 'Zoë; <b>', login.requestSubmit()")
    try await wait(third, until: notes, is: "<i>milk</i>|eggs")
  }

  private func expectBadKeysRejected(at page: Browser.Page) async throws {
    for key in ["", String(repeating: "k", count: 256)] {
      _ = try page.value(
        """
        fetch('/api/notes?key=\(key)', {
          method: 'POST', headers: {'content-type': 'application/json'}, body: '{"text": "no"}'
        }).then(response => window.rejection = '\(key.count) ' + response.status), true
        """)
      try await eventually("the key is rejected") {
        (try? page.value("window.rejection")) == "\(key.count) 400"
      }
    }
  }
}
