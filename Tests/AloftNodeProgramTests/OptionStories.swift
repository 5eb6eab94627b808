import AloftNode
import Foundation
import NodeSupport
import Testing

/// Options as people write them, in files and variables, judged by what `check-config` makes of
/// them: as meant, or refused by their name, and never a default without a word.
@Suite(.serialized, .timeLimit(.minutes(5)))
struct OptionStories {
  /// What `check-config` says of a file of options beside what there has to be.
  private static func check(
    _ text: Data, _ variables: [String: String] = [:],
    key: Data = Data("a key of enough bytes".utf8)
  ) throws -> Program.Outcome {
    let files = try NodeFiles()
    try key.write(to: URL(fileURLWithPath: files.keyPath))
    let path = files.data("conf")
    try text.write(to: URL(fileURLWithPath: path))
    return try Program.run(
      ["check-config", "--config", path, "--name", "a", "--data", files.data("a")]
        + ["--key-file", files.keyPath], variables)
  }

  @Test(
    "What can be meant in one way only is taken so",
    arguments: [
      ("\u{FEFF}zone = east\r\nweight = 50\r\n", "zone east"), ("zone = \"east\"", "zone east"),
      ("zone = 'a # b'", "zone a\\u{20}#\\u{20}b"),
      ("  zone=east # rack 4", "zone east"), ("zone = \"east\" # the \"old\" one", "zone east"),
      ("write-wait-max = 500 ms", "write-wait-max 500ms"),
      ("write-wait-max = 2", "write-wait-max 2000ms"),
      ("lend-only-attached = true", "lend-only-attached yes"),
      ("zone = rack#4", "zone rack#4"), ("zone = a", "connections 131072"),
      ("connections = 500", "connections 500"), ("session-memory = 2GiB", "session-memory 2048MiB"),
      ("Session_Listen = 127.0.0.1:7", "session-listen 127.0.0.1:7"),
      ("seeds = 10.0.0.1:1, 10.0.0.2:2,", "seeds 10.0.0.1:1,10.0.0.2:2"),
      ("listen = localhost:7001", "listen localhost:7001"),
      ("seeds = \"10.0.0.1:1\", \"10.0.0.2:2\"", "seeds 10.0.0.1:1,10.0.0.2:2"),
      ("weight = 1k", "weight 1000"), ("role = Witness", "role witness"),
      ("plaintext-off-loopback = TRUE", "plaintext-off-loopback yes"),
      ("plaintext-off-loopback = 1", "plaintext-off-loopback yes"),
      ("plaintext-off-loopback = off", "plaintext-off-loopback no"),
      ("join-within = 5m", "join-within 300s"), ("# f\u{FC}r uns\nrole = standby", "role standby"),
    ])
  func meant(text: String, line: String) throws {
    let said = try Self.check(Data(text.utf8))
    #expect(said.status == 0, "\(said.errors)")
    #expect(Self.lines(said).contains(line), "\(said.output)")
  }

  /// Columns are as wide as they have to be.
  private static func lines(_ said: Program.Outcome) -> [String] {
    said.output.split(separator: "\n").map { $0.split(separator: " ").joined(separator: " ") }
  }

  @Test("Who has saved the file makes no difference")
  func saved() throws {
    let text = "# f\u{FC}r uns\nzone = \u{F6}st\nweight = 50\n"
    let wide = try #require(text.data(using: .utf16))
    for form in [wide, Data("\u{FEFF}\(text.replacing("\n", with: "\r\n"))".utf8)] {
      let lines = Self.lines(try Self.check(form))
      #expect(lines.contains("zone \u{F6}st") && lines.contains("weight 50"), "\(lines)")
    }
  }

  @Test(
    "What is in doubt is refused by its name",
    arguments: [
      ("plaintext-off-loopback = maybe", "plaintext-off-loopback"), ("weight = 70000", "weight"),
      ("weight = 1.000", "weight"), ("loops = 2 loops", "loops"), ("seed = 10.0.0.1:1", "`seeds`"),
      ("zone = \"east", "quotation mark"), ("zone = east ; rack", "needs quotes"),
      ("listen = 10.0.0.256:7001", "four numbers from 0 to 255"), ("listen = 7001", "IP:PORT"),
      ("zone = ${ZONE}", "variable"), ("timing = quick", "fast, standard or relaxed"),
      ("seeds =", "seeds is empty"), ("name", "line 1"), ("log-level = loud", "log-level"),
      ("join-within = soon", "join-within"), ("connections = 0", "connections"),
      ("session-memory = 512", "at least 1MiB"), ("write-wait-max = 500", "from 100ms to 1m"),
      ("write-wait-max = 5ms", "not `5ms`"), ("write-wait-max = soon", "such as 500ms"),
    ])
  func refused(text: String, word: String) throws {
    let said = try Self.check(Data(text.utf8))
    #expect(said.status != 0 && said.errors.hasPrefix("Error: "), "\(said.output)")
    #expect(said.errors.contains(word) && !said.errors.contains("Usage"), "\(said.errors)")
  }

  @Test("Limits of principals are read with spaces and units, and refused by what is wrong")
  func limits() throws {
    var limits = NodeOptions.PrincipalLimits()
    (limits.clients, limits.bytes, limits.requestBytes) = (500, 10_000_000, 64 << 10)
    let text = "clients=500, Bytes = 10MB,request-bytes=64 KiB"
    #expect(try NodeOptions.PrincipalLimits(text: text) == limits)
    for (text, part) in [("client=5", "client=5"), ("clients=5,requests=1.5k", "requests=1.5k")] {
      let said = try Self.check(Data("principal-limits = \(text)".utf8))
      #expect(said.status != 0 && said.errors.contains("`\(part)`"), "\(said.errors)")
    }
  }

  @Test("An empty variable leaves what the file says; a misspelt one is refused, another's is not")
  func variables() throws {
    let text = Data("seeds = 10.0.0.1:1\nzone = east".utf8)
    let empty = try Self.check(text, ["ALOFT_NODE_SEEDS": "", "ALOFT_NODE_ZONE": "\"west\""])
    #expect(empty.output.contains("10.0.0.1:1") && empty.output.contains("west"))
    #expect(empty.errors.contains("ALOFT_NODE_SEEDS is empty"))
    let misspelt = try Self.check(text, ["ALOFT_NODE_SEED": "10.0.0.1:1"])
    #expect(misspelt.status != 0 && misspelt.errors.contains("did you mean ALOFT_NODE_SEEDS"))
    let service = try Self.check(
      text, ["ALOFT_NODE_PORT": "tcp://10.0.0.1:7001", "ALOFT_NODE_SERVICE_HOST": "10.0.0.1"])
    #expect(service.status == 0 && !service.errors.contains("ALOFT_NODE"), "\(service.errors)")
  }

  @Test("Secrets of a file that was given for another one aren't shown")
  func secrets() throws {
    let secrets = [
      "6f2a17c3d05e4b9088aa1c27e9d3b6415566778899aabbccddeeff0011223344",
      "c2VjcmV0IHNlY3JldCBzZWNyZXQgc2VjcmV0IHNlY3I=", "PASSWORD=hunter2hunter2",
      "-----BEGIN PRIVATE KEY-----\nMIGHAgEAMBMGByqGSM49AgEGCCqGSM49\n-----END PRIVATE KEY-----",
    ]
    for secret in secrets {
      let said = try Self.check(Data(secret.utf8))
      #expect(said.status != 0 && said.errors.contains("line 1"), "\(said.errors)")
      for line in secret.split(separator: "\n") {
        #expect(!said.errors.contains(line.suffix(14)), "\(said.errors)")
      }
    }
    // Nor is a file that everybody has taken for the key.
    for other in ["name = a\nkey-file = /etc/aloft-node/key", secrets[3]] {
      let said = try Self.check(Data(), key: Data(other.utf8))
      #expect(said.status != 0 && said.errors.contains("not the cluster's key"), "\(said.errors)")
    }
  }

  @Test("Keys are the same whatever stands around them; a comment is none; raw bytes are one key")
  func keys() async throws {
    let key = "6f2a17c3d05e4b9088aa1c27e9d3b641"
    func token(_ key: Data) throws -> String {
      let files = try NodeFiles()
      try key.write(to: URL(fileURLWithPath: files.keyPath))
      let said = try Program.run(["token", "--principal", "ann", "--key-file", files.keyPath])
      return said.status == 0 ? said.output : said.errors
    }
    let plain = try token(Data(key.utf8))
    #expect(plain.hasPrefix("aloft1-"))
    let forms = [
      "\(key)\r\n", "  \(key)  \n", "\u{FEFF}\(key)\n", "# made in May\n\n\(key)\n", "\(key)\r",
    ]
    for form in forms { #expect(try token(Data(form.utf8)) == plain, "\(form.debugDescription)") }
    #expect(try token(#require(key.data(using: .utf16))) == plain)
    // Random bytes, a line end among them.
    let raw = Data([10] + Array(128..<160))
    #expect(try token(raw).hasPrefix("aloft1-"))
    #expect(try token(raw) != token(Data(raw.reversed())))
    #expect(try token(Data("# nothing else\n".utf8)).contains("there is no key"))
    #expect(try token(Data()).contains("is empty"))
    #expect(try token(Data("\(key) # old".utf8)).contains("line of its own"))
  }

  @Test("A mistake is answered by a sentence, and help and the version by what they are")
  func sentences() throws {
    let wrong = try Program.run(["run", "--sedes", "a"])
    #expect(wrong.status != 0 && wrong.errors.hasPrefix("Error: Unknown option '--sedes'"))
    #expect(wrong.errors.split(separator: "\n").count == 2, "\(wrong.errors)")
    let version = try Program.run(["--version"])
    #expect(version.status == 0)
    let header = try String(
      contentsOf: URL(fileURLWithPath: #filePath).deletingLastPathComponent()
        .appendingPathComponent("../../include/aloft/base.h"), encoding: .utf8)
    let numbers = ["MAJOR", "MINOR", "PATCH"].compactMap { part in
      header.split(separator: "\n").first { $0.hasPrefix("#define ALOFT_VERSION_\(part) ") }?
        .split(separator: " ").last
    }
    #expect(version.output == "aloft-node \(numbers.joined(separator: "."))\n")
    #expect(try Program.run(["--help"]).output.contains("check-config"))
  }
}

/// `aloft-node` run to its end.
enum Program {
  struct Outcome {
    let status: Int32
    let output: String
    let errors: String
  }

  static func run(_ words: [String], _ variables: [String: String] = [:]) throws -> Outcome {
    let process = Process()
    let files = try DataDirectories()
    process.executableURL = NodeProgram.program
    process.arguments = words
    process.environment = ProcessInfo.processInfo.environment.merging(variables) { $1 }
    // Files, for two pipes would have to be read at a time.
    let handles = try ["output", "errors"].map { name in
      _ = FileManager.default.createFile(atPath: files[name], contents: nil)
      return try FileHandle(forWritingTo: URL(fileURLWithPath: files[name]))
    }
    (process.standardOutput, process.standardError) = (handles[0], handles[1])
    try process.run()
    process.waitUntilExit()
    return Outcome(
      status: process.terminationStatus,
      output: try String(contentsOfFile: files["output"], encoding: .utf8),
      errors: try String(contentsOfFile: files["errors"], encoding: .utf8))
  }
}
