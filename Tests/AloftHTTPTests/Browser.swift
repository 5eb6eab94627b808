import Foundation
import Testing
import struct TestSupport.TimedOut

/// Chromium without a window, driven by its DevTools protocol over a pair of pipes.
final class Browser {
  struct Failure: Error { let what: String }

  static let path = ["/usr/bin/chromium", "/usr/bin/google-chrome"].first {
    FileManager.default.isExecutableFile(atPath: $0)
  }

  private let process = Process()
  private let (to, from) = (Pipe(), Pipe())
  private let folder: URL
  private var read: [UInt8] = []
  private var lastNumber = 0

  init(_ path: String, folder: URL) throws {
    self.folder = folder
    process.executableURL = URL(fileURLWithPath: "/bin/sh")
    // It reads commands from descriptor 3, and answers on 4.
    process.arguments = [
      "-c", "exec \"$0\" \"$@\" 3<&0 4>&1 </dev/null >/dev/null 2>&1", path, "--headless",
      "--no-sandbox", "--disable-gpu", "--no-first-run", "--disable-background-timer-throttling",
      "--disable-renderer-backgrounding", "--user-data-dir=\(folder.path)",
      "--remote-debugging-pipe", "about:blank",
    ]
    process.standardInput = to
    process.standardOutput = from
    try process.run()
  }

  /// Ends it by its own command, so that none of its processes is left.
  func close() {
    _ = try? ask("Browser.close")
    process.waitUntilExit()
  }

  /// Opens a page in a window of its own.
  func open(_ address: String) throws -> Page {
    let made = try ask("Target.createTarget", ["url": address, "newWindow": true])
    let target = try #require(made["targetId"] as? String)
    let attached = try ask("Target.attachToTarget", ["targetId": target, "flatten": true])
    let page = Page(browser: self, session: try #require(attached["sessionId"] as? String))
    // Before that, a page may have nothing yet that could evaluate an expression.
    for _ in 0..<3_000 {
      let state = (try? page.value("location.href + ' ' + document.readyState")) ?? ""
      if state.hasPrefix("http"), state.hasSuffix("complete") { return page }
      usleep(20_000)
    }
    throw Failure(what: "\(address) doesn't load")
  }

  struct Page {
    let browser: Browser
    let session: String

    /// The value of an expression, as a text.
    func value(_ expression: String) throws -> String {
      let answer = try browser.ask(
        "Runtime.evaluate", ["expression": "String(\(expression))"], session)
      if let fault = answer["exceptionDetails"] { throw Failure(what: "\(fault)") }
      return try #require((answer["result"] as? [String: Any])?["value"] as? String)
    }
  }

  private func ask(
    _ method: String, _ parameters: [String: Any] = [:], _ session: String? = nil
  ) throws -> [String: Any] {
    lastNumber += 1
    var request: [String: Any] = ["id": lastNumber, "method": method, "params": parameters]
    if let session { request["sessionId"] = session }
    let bytes = try JSONSerialization.data(withJSONObject: request) + [0]
    try to.fileHandleForWriting.write(contentsOf: bytes)
    while true {
      let message = try JSONSerialization.jsonObject(with: next()) as? [String: Any]
      guard message?["id"] as? Int == lastNumber else { continue }  // An event.
      if let result = message?["result"] as? [String: Any] { return result }
      throw Failure(what: "\(method): \(message?["error"] ?? "no result")")
    }
  }

  /// Up to the next zero byte. A browser that says nothing for a minute hangs.
  private func next() throws -> Data {
    while true {
      if let end = read.firstIndex(of: 0) {
        defer { read.removeSubrange(...end) }
        return Data(read[..<end])
      }
      let pipe = from.fileHandleForReading
      var wait = pollfd(fd: pipe.fileDescriptor, events: Int16(POLLIN), revents: 0)
      guard poll(&wait, 1, 60_000) == 1 else { throw Failure(what: "the browser hangs") }
      let more = pipe.availableData
      if more.isEmpty { throw Failure(what: "the browser has ended") }
      read += more
    }
  }
}

func eventually(_ what: String, _ isSo: () throws -> Bool) async throws {
  let end = ContinuousClock.now + .seconds(90)
  while try !isSo() {
    guard ContinuousClock.now < end else { throw TimedOut(what) }
    try await Task.sleep(for: .milliseconds(20))
  }
}
