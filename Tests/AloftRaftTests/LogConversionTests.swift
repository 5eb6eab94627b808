import AloftLog
import AloftMembership
import Glibc
import Testing

/// What libraft has kept goes on with Aloft's own engine.
@Suite(.serialized, .libraft) struct LogConversionTests {
  private func convert(_ world: RaftWorld, _ node: UInt8) throws {
    try LogConversion.convert(
      RaftLogOptions(node: NodeID(rawValue: node), directory: world.directory(node)))
  }

  @Test("A cluster goes on with all that was acknowledged", arguments: [1 << 20, 50] as [UInt32])
  func cluster(snapshotEntries: UInt32) throws {
    let world = try RaftWorld()
    let options = { (options: inout RaftLogOptions) in
      (options.snapshotEntries, options.trailingEntries) = (snapshotEntries, 10)
    }
    try world.form(3, options)
    var acknowledged: [[UInt8]] = []
    for number in 0..<180 as Range<UInt8> {
      let entry = [UInt8](repeating: number, count: Int(number) * 9)
      if try world.outcome({ $0.propose(entry, token: $1) })?.isCommitted == true {
        acknowledged.append(entry)
      }
    }
    #expect(acknowledged.count > 100)
    for node in 1...3 as ClosedRange<UInt8> { try world.stop(node) }
    for node in 1...3 as ClosedRange<UInt8> { try convert(world, node) }
    world.engine = .aloft
    for node in 1...3 as ClosedRange<UInt8> { try world.start(node, options) }
    #expect(try world.commits { $0.propose([1, 2, 3], token: $1) })
    try expectAgreement(world, acknowledged + [[1, 2, 3]])
    let roles = try world.on { world.leader?.configuration.map(\.role) }
    #expect(roles == [.voter, .voter, .voter])
    try world.finish()
  }

  @Test("What can't be converted stays as it is, and so does the former log")
  func refused() throws {
    let world = try RaftWorld()
    let one = try world.start(1, bootstraps: true)
    try #require(world.until { one.isSelf })
    #expect(throws: RaftLogError.self) { try self.convert(world, 1) }
    #expect(try world.outcome { $0.propose([1], token: $1) }?.isCommitted == true)
    try world.stop(1)
    try convert(world, 1)
    #expect(namesIn(LogConversion.former(world.directory(1))).contains("metadata1"))
    #expect(throws: RaftLogError.self) { try self.convert(world, 1) }
    world.engine = .aloft
    try world.start(1)
    try #require(world.until { one.isSelf })
    #expect(try world.on { one.applied.values.contains([1]) })
    try world.finish()
  }
  @Test("A log with a damaged file isn't converted: the sentence names the file")
  func damaged() throws {
    let world = try RaftWorld()
    let one = try world.start(1, bootstraps: true) { $0.segmentBytes = 65_536 }
    try #require(world.until { one.isSelf })
    for number in 0..<40 as Range<UInt8> {
      let entry = [UInt8](repeating: number, count: 9_000)
      #expect(try world.commits { $0.propose(entry, token: $1) })
    }
    try world.stop(1)
    let names = namesIn(world.directory(1)).sorted()
    let closed = try #require(names.first { $0.first?.isNumber == true })
    let file = open("\(world.directory(1))/\(closed)", O_RDWR)
    let middle = lseek(file, 0, SEEK_END) / 2
    var byte: UInt8 = 0
    #expect(pread(file, &byte, 1, middle) == 1)
    byte ^= 1
    #expect(pwrite(file, &byte, 1, middle) == 1)
    close(file)
    let error = #expect(throws: RaftLogError.self) { try self.convert(world, 1) }
    #expect(error?.message.contains(closed) == true)
    #expect(namesIn(world.directory(1)).sorted() == names)
    #expect(namesIn(world.directory(1) + ".new") == [])
    try world.finish()
  }
}
