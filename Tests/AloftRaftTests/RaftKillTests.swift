import AloftLog
import AloftMembership
import Foundation
import Glibc
import Testing
import var TestSupport.productsUnderTest

/// A process that writes a log is killed, and what it had acknowledged is there.
@Suite(.serialized) struct RaftKillTests {
  private static var program: URL {
    productsUnderTest.appendingPathComponent("log-writer")
  }

  /// Runs the writer until it has had so many entries acknowledged, or a few more, and kills it.
  private func write(_ count: Int, _ directory: String) throws -> Set<UInt64> {
    let (process, output) = (Process(), Pipe())
    process.executableURL = Self.program
    process.arguments = [directory]
    process.standardOutput = output
    try process.run()
    var said = Data()
    while said.count < 8 * count {
      let more = output.fileHandleForReading.availableData
      if more.isEmpty { break }
      said += more
    }
    kill(process.processIdentifier, SIGKILL)
    said += output.fileHandleForReading.readDataToEndOfFile()
    process.waitUntilExit()
    #expect(said.count >= 8 * count, "it ended by itself")
    return Set(
      stride(from: 0, to: said.count - 7, by: 8).map { at in
        (0..<8).reduce(0) { $0 | UInt64(said[said.startIndex + at + $1]) << UInt64(8 * $1) }
      })
  }

  @Test("What was acknowledged before a kill is there after it")
  func killed() throws {
    let world = try RaftWorld()
    var acknowledged: Set<UInt64> = []
    for round in 0..<5 {
      acknowledged.formUnion(try write(300 + 217 * round, world.directory(1)))
    }
    try check(acknowledged, in: world)
  }

  private func check(_ acknowledged: Set<UInt64>, in world: RaftWorld) throws {
    let one = try world.start(1) { $0.snapshotEntries = 1 << 20 }
    try #require(world.until { one.isSelf || one.ended != nil })
    try world.on {
      #expect(one.ended == nil)
      let image = one.applied.first { $0.value.count > 1 << 20 }
      let numbers = Set(one.applied.values.map(Self.number)).union(0...(image?.key ?? 0))
      #expect(acknowledged.isSubset(of: numbers))
      #expect(one.complaints == [])
    }
    #expect(try world.commits { $0.propose([1, 2, 3, 4, 5, 6, 7, 8], token: $1) })
    try world.finish()
  }

  private static func number(_ entry: [UInt8]) -> UInt64 {
    (0..<8).reduce(0) { $0 | UInt64(entry[$1]) << UInt64(8 * $1) }
  }
}
