import Aloft
import AloftNode
import Foundation
import NodeSupport
import Testing

/// Off loopback a cluster is founded by an act, and never by options that outlast a disk.
@Suite(.serialized)
struct InitStories {
  /// Without a certificate it still accepts links from loopback only.
  private static let everywhere: [String] = ["--listen", "0.0.0.0:0"]

  private static func initialize(_ directory: String) throws -> (status: Int32, text: String) {
    let (process, output): (Process, Pipe) = (Process(), Pipe())
    process.executableURL = NodeProgram.program
    process.arguments = ["init", "--data", directory]
    (process.standardOutput, process.standardError) = (output, output)
    try process.run()
    let text: Data = output.fileHandleForReading.readDataToEndOfFile()
    process.waitUntilExit()
    return (process.terminationStatus, String(decoding: text, as: UTF8.self))
  }

  private static func contents(_ directory: String) throws -> [String: Data?] {
    let paths: [String] = try FileManager.default.subpathsOfDirectory(atPath: directory)
    return .init(
      uniqueKeysWithValues: paths.map {
        ($0, FileManager.default.contents(atPath: directory + "/" + $0))
      })
  }

  @Test(
    "An empty directory founds no cluster that other machines can reach, and says what to do",
    arguments: [
      everywhere, everywhere + ["--found"], everywhere + ["--advertise", "127.0.0.1:1"],
      ["--advertise", "192.0.2.1:7001"], ["--advertise", "192.0.2.1:7001", "--found"],
      ["--advertise", "192.0.2.1:7001", "--seeds", "192.0.2.1:7001"],
    ])
  func refused(options: [String]) throws {
    let files: NodeFiles = try NodeFiles()
    let (status, text): (Int32, String) = try NodeProgram.failing("a", files, seeds: [], options)
    #expect(status != 0 && text.contains("`aloft-node init --data \(files.data("a"))`"), "\(text)")
    #expect(try Self.contents(files.data("a")).isEmpty)
  }

  @Test("All machines restart, and the first is early with an empty disk: it serves nothing")
  func secondCluster() async throws {
    let files: NodeFiles = try NodeFiles()
    let options: [String] = Self.everywhere + ["--found"]
    #expect(try Self.initialize(files.data("a")).status == 0)
    var a: NodeProgram = try NodeProgram("a", files, seeds: [], options)
    // It has a cluster now, and starts with its options as they are.
    a.kill(SIGKILL)
    a = try NodeProgram("a", files, seeds: [], options)
    let seed: String = a.address.replacing("0.0.0.0", with: "127.0.0.1")
    let b: NodeProgram = try NodeProgram("b", files, seeds: [seed], Self.everywhere)
    try await eventually("two are up") { b.up == ["a", "b"] }
    for node in [a, b] { node.kill(SIGKILL) }
    try FileManager.default.removeItem(atPath: files.data("a"))
    let (status, text): (Int32, String) = try NodeProgram.failing("a", files, seeds: [], options)
    #expect(status != 0 && text.contains("name a node of that cluster as a seed"), "\(text)")
  }

  @Test("A prepared directory founds with the options that all nodes share")
  func sharedOptions() throws {
    let files: NodeFiles = try NodeFiles()
    try Node.initializeCluster(in: files.data("a"))
    let options: [String] = Self.everywhere + ["--join-only"]
    let a: NodeProgram = try NodeProgram("a", files, seeds: ["127.0.0.1:1"], options)
    #expect(a.up == ["a"])
  }

  @Test("A directory that is prepared, in use, or has or is near data is refused, and unchanged")
  func neverDestroys() throws {
    let files: NodeFiles = try NodeFiles()
    let data: String = files.data("a")
    func expectRefusal(of directory: String, _ words: String) throws {
      let before: [String: Data?] = try Self.contents(data)
      let (status, text): (Int32, String) = try Self.initialize(directory)
      #expect(status != 0 && text.contains(words), "\(text)")
      #expect(throws: NodeFailure.self) { try Node.initializeCluster(in: directory) }
      #expect(try Self.contents(data) == before)
    }
    #expect(try Self.initialize(data).status == 0)
    try expectRefusal(of: data, "prepared already")
    let a: NodeProgram = try NodeProgram("a", files, seeds: [])
    #expect(try Self.initialize(data).text.contains("in use"))
    a.kill(SIGKILL)
    try expectRefusal(of: data, "belongs to a cluster")
    try expectRefusal(of: data + "/..", "has a node's data")
    try expectRefusal(of: data + "/log", "has a node's data")
    try FileManager.default.removeItem(atPath: data + "/identity")
    try expectRefusal(of: data, "has a log")
  }

  @Test("A member whose empty directory was prepared by mistake founds nothing, even later")
  func preparedMember() async throws {
    let files: NodeFiles = try NodeFiles()
    let a: NodeProgram = try NodeProgram("a", files, seeds: [])
    let b: NodeProgram = try NodeProgram("b", files, seeds: [a.address])
    let c: NodeProgram = try NodeProgram("c", files, seeds: [a.address])
    try await eventually("three vote") { b.voters == ["a", "b", "c"] }
    a.kill(SIGKILL)
    try FileManager.default.removeItem(atPath: files.data("a"))
    try Node.initializeCluster(in: files.data("a"))
    let first: String = try NodeProgram.failing("a", files, seeds: [], ["--listen", a.address]).1
    #expect(first.contains("another cluster"), "\(first)")
    for node in [b, c] { node.kill(SIGKILL) }
    let (status, text): (Int32, String) = try NodeProgram.failing("a", files, seeds: [])
    #expect(status != 0 && text.contains("second cluster"), "\(text)")
  }

  @Test(
    "What root prepares belongs to the owner of the directory, or of its parent",
    .enabled(if: geteuid() == 0), arguments: ["", "/new"])
  func ownership(below: String) throws {
    let files: NodeFiles = try NodeFiles()
    let directory: String = files.data("a") + below
    try FileManager.default.createDirectory(
      atPath: files.data("a"), withIntermediateDirectories: false,
      attributes: [.ownerAccountID: 65_534])
    #expect(try Self.initialize(directory).status == 0)
    for path in [directory, directory + "/identity"] {
      var status: stat = stat()
      #expect(stat(path, &status) == 0 && status.st_uid == 65_534, "\(path)")
    }
  }
}
