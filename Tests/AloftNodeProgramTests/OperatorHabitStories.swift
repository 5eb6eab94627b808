import AloftNode
import Foundation
import NodeSupport
import Testing

/// What operators do without a second thought: a key from a pipe, a question with a misspelt
/// variable beside it, a start after a leave.
@Suite(.serialized, .timeLimit(.minutes(5)))
struct OperatorHabitStories {
  private static let key = Data("a key of enough bytes".utf8)

  @Test("A key may come through a pipe, which can be read only once")
  func pipe() throws {
    let files = try NodeFiles()
    let program = Process()
    program.executableURL = NodeProgram.program
    program.arguments = [
      "check-config", "--name", "a", "--data", files.data("a"), "--key-file", "/dev/stdin",
    ]
    let (input, output) = (Pipe(), Pipe())
    (program.standardInput, program.standardOutput) = (input, output)
    try program.run()
    try input.fileHandleForWriting.write(contentsOf: Self.key)
    try input.fileHandleForWriting.close()
    let said = String(decoding: output.fileHandleForReading.readDataToEndOfFile(), as: UTF8.self)
    program.waitUntilExit()
    #expect(program.terminationStatus == 0 && said.contains("keys"), "\(said)")
  }

  @Test("The node that a variable names is asked, whatever is wrong with others")
  func variables() async throws {
    let files = try NodeFiles()
    let node = try NodeProgram("a", files, seeds: [])
    let variables = ["ALOFT_NODE_CONTROL": files.control("a"), "ALOFT_NODE_SEED": "10.0.0.1:1"]
    let said = try Program.run(["members"], variables)
    #expect(said.status == 0 && said.output.contains("\na "), "\(said.errors)")
    node.kill(SIGKILL)
    // Nobody else is asked in its place.
    #expect(try Program.run(["members"], variables).errors.contains(files.control("a")))
  }

  @Test("A node that has left says so at its next start, also when it was the last one")
  func departed() async throws {
    let files = try NodeFiles()
    let node = try NodeProgram("a", files, seeds: [])
    #expect(try node.ask("leave") == "done")
    try await eventually("it has ended") { !node.isRunning }
    let said = try Program.run([
      "run", "--name", "a", "--data", files.data("a"), "--key-file", files.keyPath, "--control",
      files.control("a"),
    ])
    #expect(said.status != 0 && said.errors.contains("has left its cluster"), "\(said.errors)")
    let saved = try Program.run([
      "recover", "--data-dir", files.data("a"), "--into", files.data("b"),
    ])
    #expect(saved.status == 0, "\(saved.errors)")
  }

  @Test("A node that was given another name is told the one that its directory knows")
  func renamed() async throws {
    let files = try NodeFiles()
    let node = try NodeProgram("a", files, seeds: [])
    // It is written while the node goes on.
    try await eventually("the name is kept") {
      FileManager.default.fileExists(atPath: files.data("a") + "/name")
    }
    node.kill(SIGKILL)
    let said = try Program.run([
      "run", "--name", "b", "--data", files.data("a"), "--key-file", files.keyPath, "--control",
      files.control("b"),
    ])
    #expect(said.status != 0 && said.errors.contains("belongs to the node a"), "\(said.errors)")
    _ = try NodeProgram("a", files, seeds: [])
  }

  @Test(
    "Options in forms of other programs are read as meant, or refused by their name",
    arguments: [
      ("log-level = WARN", "log-level warning"), ("log-level = err", "log-level error"),
      ("seeds = [\"10.0.0.1:7000\", \"[::1]:7001\"]", "seeds 10.0.0.1:7000,[::1]:7001"),
      ("seeds = [::1]:7001", "seeds [::1]:7001"),
      ("zone = $ZONE", "not replaced by its value"), ("zone = a$1", "zone a$1"),
      ("principal-limits = people=3", "principal-limits"),
    ])
  func forms(line: String, expected: String) throws {
    let files = try NodeFiles()
    try Self.key.write(to: URL(fileURLWithPath: files.keyPath))
    let path = files.data("node.conf")
    try Data("\(line)\n".utf8).write(to: URL(fileURLWithPath: path))
    let said = try Program.run([
      "check-config", "--config", path, "--name", "a", "--data", files.data("a"), "--key-file",
      files.keyPath,
    ])
    let words = (said.output + said.errors).split { $0 == " " }.joined(separator: " ")
    #expect(words.contains(expected), "\(words)")
    #expect(said.status == 0 || said.status == 64)
  }

  @Test("A token's time may have a unit, and its errors name what is wrong")
  func tokenForms() throws {
    let files = try NodeFiles()
    try Self.key.write(to: URL(fileURLWithPath: files.keyPath))
    func token(_ principal: String, _ more: [String]) throws -> Program.Outcome {
      try Program.run(["token", "--principal", principal, "--key-file", files.keyPath] + more)
    }
    let (hour, seconds) = (
      try token("ann", ["--seconds", "1h"]), try token("ann", ["--seconds", "3600"])
    )
    func end(_ said: Program.Outcome) -> UInt64? {
      let parts = said.output.split(separator: "-")
      return parts.count > 2 ? UInt64(parts[2], radix: 16) : nil
    }
    let (first, second) = (try #require(end(hour)), try #require(end(seconds)))
    #expect(second >= first && second < first + 300)
    #expect(try token("", []).errors.contains("must have 1 to 255 bytes, not 0"))
  }

  @Test("A node that still joins answers each question, also with an empty list")
  func emptyLists() async throws {
    let files = try NodeFiles()
    try Self.key.write(to: URL(fileURLWithPath: files.keyPath))
    let process = Process()
    process.executableURL = NodeProgram.program
    process.arguments = [
      "run", "--name", "a", "--data", files.data("a"), "--key-file", files.keyPath, "--control",
      files.control("a"), "--seeds", "127.0.0.1:1", "--listen", "127.0.0.1:0",
    ]
    process.standardError = FileHandle.nullDevice
    try process.run()
    defer {
      process.terminate()
      process.waitUntilExit()
    }
    try await eventually("it answers") {
      (try? Program.run(["status", "--control", files.control("a")]))?.status == 0
    }
    for question in [["members"], ["slots"], ["slots", "--json"], ["metrics"]] {
      let said = try Program.run(question + ["--control", files.control("a")])
      #expect(said.status == 0 && said.errors.isEmpty, "\(question): \(said.errors)")
    }
  }

  @Test("A token that would never be valid isn't made", arguments: ["0", "-5"])
  func tokens(seconds: String) throws {
    let files = try NodeFiles()
    try Self.key.write(to: URL(fileURLWithPath: files.keyPath))
    let said = try Program.run([
      "token", "--principal", "ann", "--key-file", files.keyPath, "--seconds=\(seconds)",
    ])
    #expect(said.status != 0 && said.errors.contains("at least 1"), "\(said.output)")
  }

  @Test("A node may try to join for as long as anybody can write")
  func patience() async throws {
    let files = try NodeFiles()
    let node = try NodeProgram("a", files, seeds: [], ["--join-within", "9999999999d"])
    #expect(try node.ask("status").contains("member yes"))
  }
}
