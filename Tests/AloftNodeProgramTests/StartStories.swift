import Foundation
import NodeSupport
import Testing
import struct TestSupport.LocalSocket

/// What a node says and leaves alone as it starts and ends: its log, where it can be asked, and
/// what stands in its directory.
@Suite(.serialized, .timeLimit(.minutes(5)))
struct StartStories {
  /// A node that writes its log to a file.
  private final class Logged {
    let process = Process()
    private let files: NodeFiles
    private let name: String
    private let log: String

    init(_ name: String, _ files: NodeFiles, _ words: [String]) throws {
      self.files = files
      self.name = name
      log = files.data("log")
      process.executableURL = NodeProgram.program
      process.arguments =
        ["run", "--name", name, "--data", files.data("a"), "--key-file", files.keyPath]
        + ["--listen", "127.0.0.1:0", "--timing", "relaxed"] + words
      _ = FileManager.default.createFile(atPath: log, contents: nil)
      let errors = try FileHandle(forWritingTo: URL(fileURLWithPath: log))
      var status = stat()
      try #require(fstat(errors.fileDescriptor, &status) == 0)
      process.environment = [
        "XDG_RUNTIME_DIR": files.data("run"),
        // As of a service whose log goes to the journal.
        "JOURNAL_STREAM": "\(status.st_dev):\(status.st_ino)",
      ]
      process.standardOutput = FileHandle.nullDevice
      process.standardError = errors
      try process.run()
    }

    deinit { if process.isRunning { kill(process.processIdentifier, SIGKILL) } }

    var said: String { (try? String(contentsOfFile: log, encoding: .utf8)) ?? "" }

    /// Asks without saying where.
    func ask(_ words: String...) -> String {
      let said = try? Program.run(words, ["XDG_RUNTIME_DIR": files.data("run")])
      return said.map { $0.output + $0.errors } ?? ""
    }

    func isMember() async throws {
      try await eventually("\(name) is a member") { ask("status").contains("member yes") }
    }

    func end() -> Int32 {
      kill(process.processIdentifier, SIGTERM)
      process.waitUntilExit()
      return process.terminationReason == .exit ? process.terminationStatus : -1
    }
  }

  private static func files() throws -> NodeFiles {
    let files = try NodeFiles()
    chmod(files.keyPath, 0o600)
    try FileManager.default.createDirectory(
      atPath: files.data("run"), withIntermediateDirectories: true)
    return files
  }

  @Test(
    "A faultless start logs no warning, in a form that its reader knows, and the node is found",
    arguments: ["text", "json"])
  func faultless(format: String) async throws {
    let files = try Self.files()
    let node = try Logged("a/b", files, ["--found", "--log", format])
    try await node.isMember()
    #expect(node.ask("members").contains("\na/b "))
    #expect(node.end() == 0)
    #expect(access(files.data("run/aloft-node/a%2Fb.sock"), F_OK) != 0)
    let lines = node.said.split(separator: "\n")
    #expect(!lines.isEmpty)
    for line in lines {
      if format == "json" {
        let entry = try JSONSerialization.jsonObject(with: Data(line.utf8)) as? [String: String]
        #expect(["debug", "info", "notice"].contains(entry?["level"]))
      } else {
        // Syslog's numbers of notice and info.
        #expect(line.hasPrefix("<5>time=") || line.hasPrefix("<6>time="), "\(line)")
      }
    }
  }

  @Test("Nodes that find each other log no warning")
  func joining() async throws {
    let files = [try Self.files(), try Self.files()]
    let a = try Logged("a", files[0], ["--found"])
    try await a.isMember()
    let row = try #require(a.ask("members").split(separator: "\n").last)
    let address = try #require(row.split(separator: " ").last.map(String.init))
    let b = try Logged("b", files[1], ["--seeds", address])
    try await b.isMember()
    try await eventually("both know both") {
      a.ask("slots").contains("b 8192") && b.ask("slots").contains("b 8192")
    }
    for said in [a.said, b.said] {
      #expect(said.contains("joined the cluster") && !said.contains("level=warning"), "\(said)")
    }
    #expect(b.end() == 0 && a.end() == 0)
  }

  @Test("A first node that isn't told to found a cluster does so, and says it")
  func founds() async throws {
    let files = try Self.files()
    let node = try Logged("a", files, [])
    try await node.isMember()
    #expect(node.end() == 0)
    #expect(node.said.contains("founded a new cluster, because there are no seeds"))
    let again = try Logged("a", files, [])
    try await again.isMember()
    #expect(again.end() == 0)
    #expect(!again.said.contains("founded"), "\(again.said)")
  }

  @Test("A key that everybody can read draws a warning, and one of the group's doesn't")
  func rights() throws {
    let files = try Self.files()
    for (mode, isWarned) in [(0o640, false), (0o644, true)] {
      chmod(files.keyPath, mode_t(mode))
      let said = try Program.run([
        "check-config", "--name", "a", "--data", files.data("a"), "--key-file", files.keyPath,
      ])
      #expect(said.errors.contains("can be read by every user") == isWarned, "\(said.errors)")
    }
  }

  @Test(
    "Where it can't listen it has not begun",
    arguments: ["listen", "session-listen", "metrics-listen"])
  func taken(option: String) throws {
    let files = try Self.files()
    let held = try LocalSocket(backlog: 1)
    defer { held.close() }
    let place = "127.0.0.1:\(held.port)"
    let said = try Program.run(
      ["run", "--name", "a", "--data", files.data("a"), "--key-file", files.keyPath, "--found"]
        + ["--\(option)", place], ["XDG_RUNTIME_DIR": files.data("run")])
    #expect(said.status != 0 && said.errors.contains(place), "\(said.errors)")
    #expect(access(files.data("a") + "/identity", F_OK) != 0)
  }

  @Test("What file systems and who mounts them leave in its directory does no harm, and is told")
  func directory() async throws {
    let files = try Self.files()
    let first = try Logged("a", files, ["--found"])
    try await first.isMember()
    #expect(first.end() == 0)
    let data = files.data("a")
    for name in [".nfs000000000001", "log/.nfs000000000002"] {
      _ = FileManager.default.createFile(atPath: "\(data)/\(name)", contents: Data())
    }
    for name in [".snapshot", "log/.snapshot", "lost+found"] {
      try FileManager.default.createDirectory(
        atPath: "\(data)/\(name)", withIntermediateDirectories: false)
    }
    // As for the group of a pod.
    for (name, mode) in [("", 0o2770), ("/log", 0o2770), ("/identity", 0o660)] {
      #expect(chmod(data + name, mode_t(mode)) == 0)
    }
    let again = try Logged("a", files, [])
    try await again.isMember()
    #expect(again.end() == 0)
    #expect(again.said.contains("\(data)/identity had mode 660, which was changed to 600"))
    #expect(again.said.contains("\(data)/log had mode 2770, which was changed to 700"))
  }

  @Test("Who is told to stop while it leaves ends, and is the member that it was")
  func leaving() async throws {
    let files = try Self.files()
    let a = try NodeProgram("a", files, seeds: [])
    let b = try NodeProgram("b", files, seeds: [a.address])
    try await eventually("two are up") { b.up == ["a", "b"] }
    a.kill(SIGKILL)
    // Nobody can agree to it, so it stays.
    let leaving = Task.detached { try? b.ask("leave") }
    try await eventually("it knows") {
      (try? b.ask("status").contains("accepting no")) == true
    }
    b.kill(SIGTERM)
    #expect(await leaving.value != "done")
    // Of two the first votes.
    let first = try NodeProgram("a", files, seeds: [], ["--listen", a.address])
    let again = try NodeProgram("b", files, seeds: [], ["--listen", b.address])
    try await eventually("both are back") { again.up == ["a", "b"] && first.up == ["a", "b"] }
  }
}
