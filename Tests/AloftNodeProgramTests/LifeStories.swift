import Foundation
import NodeSupport
import Testing
import struct TestSupport.LocalSocket

/// A node as a process, from its first moment to its last: asked while it tries to be let in, told
/// to stop in each phase, with a log that nobody reads, beside sockets that aren't its own.
@Suite(.serialized, .timeLimit(.minutes(5)))
struct LifeStories {
  private static func start(
    _ files: NodeFiles, _ words: [String], errors: Any = FileHandle.nullDevice
  ) throws -> Process {
    let process = Process()
    process.executableURL = NodeProgram.program
    process.arguments =
      ["run", "--data", files.data("a"), "--key-file", files.keyPath, "--listen", "127.0.0.1:0"]
      + ["--timing", "relaxed", "--name", "a"] + words
    process.standardOutput = FileHandle.nullDevice
    process.standardError = errors
    try process.run()
    return process
  }

  private static func ask(_ control: String, _ words: String...) -> String {
    (try? Program.run(words + ["--control", control]).output) ?? ""
  }

  @Test("A node that isn't let in answers all that is asked, and ends when it is told to")
  func joining() async throws {
    let files = try NodeFiles()
    // Nobody listens there.
    let held = try LocalSocket()
    defer { held.close() }
    let nobody = "127.0.0.1:\(held.port)"
    let (control, page) = (files.control("a"), files.control("http"))
    let process = try Self.start(
      files, ["--seeds", nobody, "--control", control, "--metrics-listen", "unix:\(page)"])
    defer { if process.isRunning { kill(process.processIdentifier, SIGKILL) } }
    try await eventually("it is asked") { Self.ask(control, "status").contains("state joining") }
    for (path, status) in [("/health", "200"), ("/ready", "503"), ("/metrics", "200")] {
      let answer = try Manager.ask(page, "GET \(path) HTTP/1.1\r\nHost: a\r\n\r\n")
      #expect(answer.hasPrefix("HTTP/1.1 \(status) "), "\(path): \(answer.prefix(200))")
    }
    #expect(Self.ask(control, "members").split(separator: "\n").count == 1)
    kill(process.processIdentifier, SIGTERM)
    process.waitUntilExit()
    #expect(process.terminationReason == .exit && process.terminationStatus == 0)
    for path in [control, page] { #expect(access(path, F_OK) != 0, "\(path) is left") }
  }

  @Test("A control socket that lives or isn't one stays, and a dead one is taken over")
  func sockets() async throws {
    let (one, two) = (try NodeFiles(), try NodeFiles())
    let control = one.control("a")
    let first = try Self.start(one, ["--control", control])
    defer { if first.isRunning { kill(first.processIdentifier, SIGKILL) } }
    try await eventually("it is asked") { Self.ask(control, "status").contains("member yes") }
    var status = stat()
    #expect(stat(control, &status) == 0 && status.st_mode & 0o777 == 0o600)

    let words = ["run", "--name", "b", "--data", two.data("b"), "--key-file", two.keyPath]
    let second = try Program.run(words + ["--control", control])
    #expect(second.status != 0 && second.errors.contains("another process answers there"))
    let file = try Program.run(words + ["--control", two.keyPath])
    #expect(file.status != 0 && file.errors.contains("isn't a socket"))
    #expect(FileManager.default.fileExists(atPath: two.keyPath))
    #expect(!FileManager.default.fileExists(atPath: two.data("b")), "it had not begun")
    #expect(Self.ask(control, "status").contains("name a"))

    kill(first.processIdentifier, SIGKILL)
    first.waitUntilExit()
    #expect(access(control, F_OK) == 0)
    let again = try Self.start(one, ["--control", control])
    defer { if again.isRunning { kill(again.processIdentifier, SIGKILL) } }
    try await eventually("it is back") { Self.ask(control, "status").contains("member yes") }
    // Somebody else's now.
    try FileManager.default.removeItem(atPath: control)
    _ = FileManager.default.createFile(atPath: control, contents: Data("mine".utf8))
    kill(again.processIdentifier, SIGTERM)
    again.waitUntilExit()
    #expect(FileManager.default.contents(atPath: control) == Data("mine".utf8))
  }

  @Test("A reader of the log that has gone, or stands still, costs lines and nothing else")
  func log() async throws {
    for isGone in [true, false] {
      let files = try NodeFiles()
      let pipe = Pipe()
      let writing = pipe.fileHandleForWriting
      if isGone {
        try pipe.fileHandleForReading.close()
      } else {
        // Until nothing more fits.
        let flags = fcntl(writing.fileDescriptor, F_GETFL)
        _ = fcntl(writing.fileDescriptor, F_SETFL, flags | O_NONBLOCK)
        let much = [UInt8](repeating: 0x2E, count: 4_096)
        while write(writing.fileDescriptor, much, much.count) > 0 {}
        _ = fcntl(writing.fileDescriptor, F_SETFL, flags)
      }
      let control = files.control("a")
      let process = try Self.start(files, ["--control", control], errors: writing)
      defer { if process.isRunning { kill(process.processIdentifier, SIGKILL) } }
      try await eventually("it answers") { Self.ask(control, "status").contains("accepting yes") }
      if isGone {
        try await eventually("lines are counted") {
          let figures = Self.ask(control, "metrics")
          return figures.contains("\naloft_log_lines_lost_total ")
            && !figures.contains("\naloft_log_lines_lost_total 0\n")
        }
      }
      kill(process.processIdentifier, SIGINT)
      process.waitUntilExit()
      #expect(process.terminationReason == .exit && process.terminationStatus == 0)
    }
  }

  @Test("A node listens at its host's name")
  func ownName() throws {
    let files = try NodeFiles()
    let node = try NodeProgram("a", files, seeds: [], ["--session-listen", "localhost:0"])
    #expect(node.clientListener?.hasPrefix("127.0.0.1:") == true, "\(node.clientListener ?? "")")
  }

  @Test("Names that tables can't show are refused; what is asked is answered as JSON, too")
  func names() async throws {
    let files = try NodeFiles()
    for name in ["a b", "a\nb", "-a", "a\u{1B}[2J", String(repeating: "n", count: 64)] {
      let said = try Program.run([
        "check-config", "--name=\(name)", "--data", files.data("a"), "--key-file", files.keyPath,
      ])
      #expect(said.status != 0 && said.errors.contains("name"), "\(name.debugDescription)")
      #expect(!said.errors.contains("\u{1B}"))
    }
    let node = try NodeProgram("\u{E4}\u{4E2D}\"", files, seeds: [], ["--zone", "a zone"])
    let rows = try node.ask("members").split(separator: "\n").map { $0.split(separator: " ") }
    #expect(rows.map(\.count) == [10, 10])
    #expect(rows[1][0] == "\u{E4}\u{4E2D}\"" && rows[1][7] == "a\\u{20}zone")
    try await eventually("it is drained") {
      (try? node.ask("drain", "\u{E4}\u{4E2D}\"")) == "done"
    }
    let text = try node.ask("members", "--json")
    let members = try #require(
      JSONSerialization.jsonObject(with: Data(text.utf8)) as? [[String: Any]])
    #expect(members.map { $0["zone"] as? String } == ["a zone"])
    for question in ["status", "slots", "metrics"] {
      let text = try node.ask(question, "--json")
      #expect(try JSONSerialization.jsonObject(with: Data(text.utf8)) is [String: Any])
    }
    #expect(try node.ask("status").contains("deaths-borne 0"))
  }
}
