import Aloft
import AloftNode
import Foundation
import NodeSupport
import Testing

/// What was acknowledged comes back from a backup, and from a node that is left over, on other
/// machines, whole and under its own names.
@Suite(.serialized)
struct BackupStories {
  /// A session of each kind, with what it is to hold.
  private struct Kept {
    var text: String
    var name: String
    var principal: String?
    var contents: Session.Contents
    var events: [[UInt8]]
  }

  private func write(_ node: Node, _ count: Int) async throws -> [Kept] {
    var kept: [Kept] = []
    for number in 0..<count {
      let owner = number % 3 == 0 ? "ann" : nil
      let principal =
        if let owner { try await node.sessions.principal(owner) } else { Principal.anyone }
      let name = "session \(number)"
      let made = try await node.sessions.create(
        state: [UInt8](repeating: UInt8(number & 255), count: number * 7), name: name,
        principal: principal,
        options: SessionOptions(lifetimeMs: number % 2 == 0 ? 0 : 86_400_000))
      try await made.append([1, 2, 3])
      var events: [[UInt8]] = []
      for event in 0..<number % 4 {
        events.append([UInt8(event), 9])
        try await made.publish([UInt8(event), 9])
      }
      if events.count > 2 {
        try await made.acknowledge(through: 1)
        events.removeFirst()
      }
      if number % 5 == 0 { try await made.setPhase(.suspended) }
      kept.append(
        Kept(
          text: try await node.sessions.text(of: made.id), name: name, principal: owner,
          contents: try await made.read(), events: events))
    }
    return kept
  }

  private func check(_ kept: [Kept], at nodes: [TestNode]) async throws {
    for (number, session) in kept.enumerated() {
      let sessions = nodes[number % nodes.count].node.sessions
      var principal = Principal.anyone
      if let owner = session.principal { principal = try await sessions.principal(owner) }
      let found = try #require(try await sessions.get(session.text, principal: principal))
      #expect(try await sessions.get(named: session.name, principal: principal) == found)
      let contents = try await found.read()
      #expect(contents.state == session.contents.state && contents.phase == session.contents.phase)
      #expect(contents.version == session.contents.version)
      #expect(contents.nextEvent == session.contents.nextEvent)
      #expect(try await found.events().events == session.events)
      #expect(try await found.append([4]) > contents.version)
    }
  }

  /// The first one has a data directory that was made for it.
  private func start(_ names: [String], _ data: DataDirectories) async throws -> [TestNode] {
    var nodes: [TestNode] = []
    for name in names {
      var seeds: [SocketAddress] = []
      if let first = nodes.first { seeds = [await first.node.address] }
      nodes.append(try await TestNode(name, seeds: seeds, data: data[name], timing: .relaxed))
    }
    for node in nodes {
      try await eventually("all vote, as far as \(node.node.name) knows") {
        await node.node.status()?.members.filter { $0.isVoter && $0.slots > 0 }.count == names.count
      }
    }
    return nodes
  }

  @Test("A backup of any node has what was acknowledged at another, for three new nodes")
  func restores() async throws {
    let files = try DataDirectories()
    var kept: [Kept] = []
    var backup: Backup?
    try await withVoters { nodes, _ in
      kept = try await write(nodes[0].node, 40)
      // No time to hear of it for the node that is asked.
      backup = try await nodes[2].node.backup(to: files["backup"])
      var bytes = 0
      for try await piece in nodes[1].node.backup() { bytes += piece.count }
      #expect(bytes > 40 * 100)
    }
    #expect(backup?.sessions == 40)
    #expect(try Node.restore(files["backup"], into: files["x"]) == backup)
    #expect(throws: NodeFailure.self) { try Node.restore(files["backup"], into: files["x"]) }
    let nodes = try await start(["x", "y", "z"], files)
    #expect(nodes[0].node.isFounder)
    // What its log began with is its last snapshot.
    #expect(try #require(await nodes[0].node.status()).snapshotBytes > 40 * 100)
    try await check(kept, at: nodes)
    for node in nodes { await node.end() }
  }

  @Test("What one of three has left is the beginning of another cluster; its directory stays")
  func recovers() async throws {
    let files = try DataDirectories()
    var kept: [Kept] = []
    var survivors: [String] = []
    try await withVoters { nodes, data in
      kept = try await write(nodes[0].node, 30)
      for node in nodes {
        try await eventually("all have all") { await node.node.sessions.count() == 30 }
      }
      #expect(throws: NodeFailure.self) { try Node.recover([data["b"]], into: files["no"]) }
      for node in nodes { await node.end() }
      for name in ["b", "c"] {
        try FileManager.default.copyItem(atPath: data[name], toPath: files["old-\(name)"])
        survivors.append(files["old-\(name)"])
      }
    }
    let before = try FileManager.default.subpathsOfDirectory(atPath: survivors[0])
    let recovery = try Node.recover(survivors, into: files["x"])
    #expect(recovery.backup.sessions == 30 && recovery.faults.isEmpty)
    #expect(survivors.contains(recovery.directory))
    #expect(try FileManager.default.subpathsOfDirectory(atPath: survivors[0]) == before)
    let nodes = try await start(["x", "y", "z"], files)
    try await check(kept, at: nodes)
    for node in nodes { await node.end() }
  }

  /// Runs the program; what it says on standard error is only of interest when it fails.
  private static func run(_ words: [String]) throws -> (status: Int32, output: Data) {
    let (process, output, errors) = (Process(), Pipe(), Pipe())
    process.executableURL = NodeProgram.program
    process.arguments = words
    process.standardOutput = output
    process.standardError = errors
    try process.run()
    let said = output.fileHandleForReading.readDataToEndOfFile()
    let complaint = errors.fileHandleForReading.readDataToEndOfFile()
    process.waitUntilExit()
    return (process.terminationStatus, process.terminationStatus == 0 ? said : complaint)
  }

  @Test("An operator's commands: to a file, to a pipe, to a full disk, and back")
  func commands() async throws {
    let files = try NodeFiles()
    let a = try NodeProgram("a", files, seeds: [])
    let file = files.data("backup")
    try await eventually("it is made, without a word") { (try? a.ask("backup", file)) == "" }
    #expect(throws: NodeTestError.self) { try a.ask("backup", "/dev/full") }
    #expect(throws: NodeTestError.self) { try a.ask("backup", files.data("a")) }
    // A reader that goes half way is in nobody's way.
    let cut = "\(NodeProgram.program.path) backup --control \(files.control("a")) | head -c 1"
    let shell = try Process.run(URL(fileURLWithPath: "/bin/sh"), arguments: ["-c", cut])
    shell.waitUntilExit()
    // The first one may have been made before the cluster had its secret.
    #expect(try a.ask("backup", file) == "")
    let whole = try Data(contentsOf: URL(fileURLWithPath: file))
    let piped = try Self.run(["backup", "--control", files.control("a")]).output
    #expect(piped.count == whole.count && piped.prefix(16) == whole.prefix(16))
    a.kill(SIGKILL)
    func command(_ words: String...) throws -> (Int32, String) {
      let (status, output) = try Self.run(words)
      return (status, String(decoding: output, as: UTF8.self))
    }
    #expect(try command("restore", file, "--data-dir", files.data("b")).0 == 0)
    try whole.dropLast(9).write(to: URL(fileURLWithPath: file))
    let (status, complaint) = try command("restore", file, "--data-dir", files.data("c"))
    #expect(status != 0 && complaint.contains("cut short"), "\(complaint)")
    #expect(!FileManager.default.fileExists(atPath: files.data("c")))
    let (recovered, told) = try command(
      "recover", "--data-dir", files.data("a"), "--into", files.data("c"))
    #expect(recovered == 0 && told.contains("written last"), "\(told)")
    // Whatever it is told of seeds, who has a state founds.
    for name in ["b", "c"] {
      let first = try NodeProgram(name, files, seeds: ["127.0.0.1:1"])
      first.kill(SIGKILL)
      // It's a cluster like any other from here on.
      _ = try NodeProgram(name, files, seeds: ["127.0.0.1:1"])
    }
  }

  private static func bytes(_ words: [UInt64]) -> [UInt8] {
    words.flatMap { word in withUnsafeBytes(of: word.littleEndian) { Array($0) } }
  }

  @Test("A founder that was killed before its log was there founds; one that lost it says so")
  func lostLog() async throws {
    let data = try DataDirectories()
    let node = try await TestNode("a", seeds: [], data: data["a"])
    await node.end()
    try FileManager.default.removeItem(atPath: data["a"] + "/log")
    for isThere in [false, true] {
      if isThere {
        try FileManager.default.createDirectory(
          atPath: data["a"] + "/log", withIntermediateDirectories: false)
      }
      await #expect {
        _ = try await TestNode("a", seeds: [], data: data["a"])
      } throws: {
        "\($0)".contains("backup")
      }
    }
    // As it stood before the first entry: an identity without a life.
    try FileManager.default.removeItem(atPath: data["a"])
    try FileManager.default.createDirectory(
      atPath: data["a"] + "/log", withIntermediateDirectories: true)
    // Form, cluster, node, life, and a sum (FNV-1a) of these.
    let bytes = Self.bytes([0x3164_6e74_666f_6c61, 5, 1, 0])
    var sum: UInt64 = 0xcbf2_9ce4_8422_2325
    for byte in bytes { sum = (sum ^ UInt64(byte)) &* 0x0000_0100_0000_01b3 }
    try Data(bytes + Self.bytes([sum])).write(to: URL(fileURLWithPath: data["a"] + "/identity"))
    let founder = try await TestNode("a", seeds: [], data: data["a"])
    #expect(founder.node.isFounder)
    await founder.end()
  }
}
