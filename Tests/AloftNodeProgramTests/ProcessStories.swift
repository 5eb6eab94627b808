import Aloft
import AloftNode
import AloftSessionClient
import Foundation
import NodeSupport
import Testing
import enum TestSupport.LibraftArchive
import var TestSupport.productsUnderTest

/// `aloft-node` as an operator uses it: processes that are asked at their control sockets, and
/// killed for real.
@Suite(.serialized)
struct ProcessStories {
  @Test("Three processes are a cluster; one is killed, found out, and comes back; one leaves")
  func lives() async throws {
    let files = try NodeFiles()
    let more = ["--timing", "fast"]
    let a = try NodeProgram("a", files, seeds: [], more)
    let b = try NodeProgram("b", files, seeds: [a.address], more)
    // Hosts have names, too.
    let named = a.address.replacing("127.0.0.1", with: "localhost")
    var c = try NodeProgram("c", files, seeds: [named], more)
    try await eventually("three are up") { a.up == ["a", "b", "c"] }
    try await eventually("it accepts") {
      (try? a.ask("status").contains("accepting yes")) == true
    }

    c.kill(SIGKILL)
    try await eventually("the others know") { a.up == ["a", "b"] && b.up == ["a", "b"] }
    c = try NodeProgram("c", files, seeds: [b.address], more)
    try await eventually("it is back") { b.up == ["a", "b", "c"] }

    // What is asked for while a leader is elected is refused.
    try await eventually("b is drained") { (try? a.ask("drain", "b")) == "done" }
    try await eventually("b owns nothing") { (try? a.ask("slots").contains("b 0")) == true }
    #expect(throws: NodeTestError.self) { try a.ask("drain", "nobody") }

    try await eventually("c leaves") { (try? c.ask("leave")) == "done" || !c.isRunning }
    try await eventually("c is gone") { a.up == ["a", "b"] && !c.isRunning }
  }

  @Test("A member that won't come back is forgotten, and no other")
  func forgotten() async throws {
    let files = try NodeFiles()
    let a = try NodeProgram("a", files, seeds: [])
    let b = try NodeProgram("b", files, seeds: [a.address])
    let c = try NodeProgram("c", files, seeds: [a.address])
    try await eventually("three vote") { a.voters == ["a", "b", "c"] && b.up == ["a", "b", "c"] }
    #expect(throws: NodeTestError.self) { try a.ask("forget", "b") }
    c.kill(SIGKILL)
    try await eventually("it is forgotten") { (try? a.ask("forget", "c")) == "done" }
    try await eventually("all know that it has left") { b.left == ["c"] && b.up == ["a", "b"] }
  }

  @Test(
    "The cluster's key is changed at running nodes, round by round, and the old one is a stranger's"
  )
  func keys() async throws {
    let files = try NodeFiles()
    let a = try NodeProgram("a", files, seeds: [])
    let b = try NodeProgram("b", files, seeds: [a.address])
    try await eventually("two are up") { a.up == ["a", "b"] }
    let (old, new) = ("a key of enough bytes", "another key of enough bytes")
    for keys in [[old, new], [new, old], [new]] {
      try files.writeKeys(keys)
      for node in [a, b] { #expect(try node.ask("reload") == "done") }
    }
    let c = try NodeProgram("c", files, seeds: [b.address])
    try await eventually("one with the new key is let in") { a.up == ["a", "b", "c"] }
    try await eventually("it knows all") { c.up == ["a", "b", "c"] }
    try files.writeKeys(["short"])
    #expect(throws: NodeTestError.self) { try a.ask("reload") }
    try await eventually("all are still there") { a.up == ["a", "b", "c"] }
  }

  @Test(
    "A client with a token of the command goes on when its node is killed or stopped",
    arguments: [SIGKILL, SIGSTOP])
  func clients(signal: Int32) async throws {
    let files = try NodeFiles()
    let listen = ["--session-listen", "127.0.0.1:0", "--timing", "fast"]
    let a = try NodeProgram("a", files, seeds: [], listen)
    let b = try NodeProgram("b", files, seeds: [a.address], listen)
    let c = try NodeProgram("c", files, seeds: [a.address], listen)
    try await eventually("three vote") { a.voters == ["a", "b", "c"] }
    let token = try NodeProgram.token(for: "alice", files)
    let runtime = try Runtime(.init(eventLoops: 1))
    let nodes = [a, b, c]
    let addresses = try nodes.map {
      try #require($0.clientListener.flatMap { SocketAddress(text: $0) })
    }
    var options = SessionClientOptions(addresses: addresses, token: token)
    options.patience = .seconds(60)
    let client = try await SessionClient.connect(runtime, options, within: .seconds(30))
    var connected: Int?
    try await eventually("it is connected") {
      if case .connected(let address, _) = await client.state {
        connected = addresses.firstIndex(of: address)
      }
      return connected != nil
    }
    let place = try #require(connected)
    let session = try await client.create(state: [1])
    async let written: Void = {
      for number in 2..<60 { try await session.append([UInt8(number)]) }
    }()
    try await eventually("writes are under way") {
      try await session.read().state.count > 3
    }
    nodes[place].kill(signal)
    try await written
    #expect(try await session.read().state == Array(1..<60))
    if signal == SIGSTOP {
      // A write that it was stopped with is still in its socket, and was done elsewhere long ago.
      nodes[place].kill(SIGCONT)
      options.addresses = [addresses[place]]
      let other = try await SessionClient.connect(runtime, options, within: .seconds(60))
      #expect(try await other.session(session.id).read().state == Array(1..<60))
      await other.close()
    }
    await client.close()
    await runtime.shutdown(within: .seconds(1))
  }

  @Test("Asking for libraft fails, and names the command that converts its logs")
  func libraft() throws {
    let (status, text) = try NodeProgram.failing(
      "a", NodeFiles(), seeds: [], ["--log-engine", "libraft"])
    #expect(status != 0 && text.contains("aloft-node convert-log"), "\(text)")
  }

  @Test("A node refuses libraft's log until that is converted, and then goes on as who it was")
  func converted() throws {
    let files = try NodeFiles()
    try LibraftArchive.one.unpack(into: files.data(""))
    let cluster: [String] = ["--cluster", "keep"]
    let (status, text) = try NodeProgram.failing("s", files, seeds: [], cluster)
    #expect(status != 0 && text.contains("aloft-node convert-log"), "\(text)")
    let process = Process()
    process.executableURL = NodeProgram.program
    process.arguments = ["convert-log", "--data", files.data("s")]
    process.standardOutput = Pipe()
    try process.run()
    process.waitUntilExit()
    #expect(process.terminationStatus == 0)
    let node = try NodeProgram("s", files, seeds: [], cluster + ["--log-engine", "aloft"])
    #expect(try node.ask("members").split(whereSeparator: \.isWhitespace).contains("s"))
  }

  @Test(
    "One whose directory another has, whose key is short, or that names nobody, says what to do")
  func complaints() throws {
    let files = try NodeFiles()
    let a = try NodeProgram("a", files, seeds: [])
    let (status, text) = try NodeProgram.failing("a", files, seeds: [])
    #expect(status != 0 && text.contains(files.data("a")), "\(text)")
    _ = try a.ask("status")

    let (other, complaint) = try NodeProgram.failing("z", try NodeFiles(key: "short"), seeds: [])
    #expect(other != 0 && complaint.contains("16"), "\(complaint)")
  }
}

/// A directory with a key file, for some nodes.
final class NodeFiles: Sendable {
  private let root: DataDirectories
  let keyPath: String

  init(key: String = "a key of enough bytes") throws {
    root = try DataDirectories()
    keyPath = root["key"]
    try writeKeys([key])
  }

  func writeKeys(_ keys: [String]) throws {
    try Data((keys.joined(separator: "\n") + "\n").utf8)
      .write(to: URL(fileURLWithPath: keyPath))
  }

  func data(_ name: String) -> String { root[name] }
  func control(_ name: String) -> String { root["\(name).sock"] }
}

/// A running `aloft-node`; killed when it is released.
final class NodeProgram: @unchecked Sendable {
  // @unchecked: set up before it is used, then only read.
  private let process: Process
  private let files: NodeFiles
  private let name: String
  let address: String
  /// Where it listens for clients of sessions, if it was told to.
  let clientListener: String?
  /// The URL at which it serves sessions over HTTP, if it was told to.
  let sessionURL: String?

  static var program: URL {
    productsUnderTest.appendingPathComponent("aloft-node")
  }

  private static func make(_ name: String, _ files: NodeFiles, seeds: [String]) -> (Process, Pipe) {
    let process = Process()
    process.executableURL = program
    process.arguments =
      [
        "run", "--name", name, "--data", files.data(name), "--key-file", files.keyPath, "--listen",
        "127.0.0.1:0", "--control", files.control(name), "--timing", "relaxed",
      ] + (seeds.isEmpty ? [] : ["--seeds", seeds.joined(separator: ",")])
    let output = Pipe()
    process.standardOutput = output
    process.standardError = output
    return (process, output)
  }

  init(_ name: String, _ files: NodeFiles, seeds: [String], _ more: [String] = []) throws {
    let (process, output) = Self.make(name, files, seeds: seeds)
    process.arguments? += more
    self.process = process
    self.files = files
    self.name = name
    try process.run()
    var text = ""
    func line(_ head: String) -> String? {
      // Whole lines alone.
      text.split(separator: "\n", omittingEmptySubsequences: false).dropLast()
        .first { $0.hasPrefix(head) }?.split(separator: " ").last.map(String.init)
    }
    var (found, door): (String?, String?)
    while found == nil || door == nil && more.contains("--session-listen") {
      let chunk = output.fileHandleForReading.availableData
      if chunk.isEmpty { break }
      text += String(decoding: chunk, as: UTF8.self)
      (found, door) = (line("member "), line("sessions at "))
    }
    // What it says later is read and thrown away, so that it never waits for us.
    output.fileHandleForReading.readabilityHandler = { file in
      if file.availableData.isEmpty { file.readabilityHandler = nil }
    }
    guard let found else {
      process.terminate()
      throw NodeTestError("\(name) said: \(text)")
    }
    address = found
    self.clientListener = door
    sessionURL = line("sessions over HTTP at ")
  }

  /// One that should not start: its status, and what it said.
  static func failing(
    _ name: String, _ files: NodeFiles, seeds: [String], _ more: [String] = []
  ) throws -> (Int32, String) {
    let (process, output) = make(name, files, seeds: seeds)
    process.arguments? += more
    try process.run()
    let text = String(
      decoding: output.fileHandleForReading.readDataToEndOfFile(), as: UTF8.self)
    process.waitUntilExit()
    return (process.terminationStatus, text)
  }

  deinit {
    if process.isRunning { Foundation.kill(process.processIdentifier, SIGKILL) }
    process.waitUntilExit()
  }

  /// A client's token, by the program's own command.
  static func token(for principal: String, _ files: NodeFiles) throws -> String {
    let (process, output) = (Process(), Pipe())
    process.executableURL = program
    process.arguments = ["token", "--principal", principal, "--key-file", files.keyPath]
    process.standardOutput = output
    try process.run()
    let text = output.fileHandleForReading.readDataToEndOfFile()
    process.waitUntilExit()
    return String(decoding: text, as: UTF8.self).trimmingCharacters(in: .whitespacesAndNewlines)
  }

  var isRunning: Bool { process.isRunning }

  /// Waits for its end, if that is what the signal does.
  func kill(_ signal: Int32) {
    Foundation.kill(process.processIdentifier, signal)
    if signal != SIGSTOP, signal != SIGCONT { process.waitUntilExit() }
  }

  /// Asks as an operator does, by the program's own command.
  @discardableResult
  func ask(_ words: String...) throws -> String {
    let process = Process()
    process.executableURL = Self.program
    process.arguments = words + ["--control", files.control(name)]
    let output = Pipe()
    process.standardOutput = output
    process.standardError = output
    try process.run()
    let text = String(
      decoding: output.fileHandleForReading.readDataToEndOfFile(), as: UTF8.self)
    process.waitUntilExit()
    guard process.terminationStatus == 0 else { throw NodeTestError(text) }
    return text.trimmingCharacters(in: .whitespacesAndNewlines)
  }

  /// Names of the members that are up, as this node knows them.
  var up: Set<String> { names(2, "up") }

  /// Names of those that have left for good.
  var left: Set<String> { names(2, "left") }

  /// Names of those that vote.
  var voters: Set<String> { names(3, "yes") }

  /// Names of members in whose row that column has that word.
  private func names(_ column: Int, _ word: String) -> Set<String> {
    guard let text = try? ask("members") else { return [] }
    let rows = text.split(separator: "\n").dropFirst().map { $0.split(separator: " ") }
    return Set(rows.filter { $0.count > column && $0[column] == word }.map { String($0[0]) })
  }
}
