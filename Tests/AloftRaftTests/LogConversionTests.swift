import AloftLog
import AloftMembership
import AloftRaft
import Glibc
import Testing

/// What libraft has kept goes on with Aloft's own engine.
@Suite(.serialized) struct LogConversionTests {
  /// A world whose members have these directories, and don't run yet.
  private func world(of archive: LibraftArchive) throws -> RaftWorld {
    let world = try RaftWorld()
    world.hasOpaqueStates = true
    try archive.unpack(into: world.root)
    for (node, name) in zip(UInt8(1)..., archive.nodes) {
      try #require(rename("\(world.root)/\(name)/log", world.directory(node)) == 0)
    }
    return world
  }

  private func convert(_ world: RaftWorld, _ node: UInt8) throws {
    try LogConversion.convert(
      RaftLogOptions(node: NodeID(rawValue: node), directory: world.directory(node)))
  }

  @Test("A cluster goes on with all that it had", arguments: LibraftArchive.allCases)
  func cluster(archive: LibraftArchive) throws {
    let world: RaftWorld = try world(of: archive)
    let nodes: ClosedRange<UInt8> = 1...UInt8(archive.nodes.count)
    // What the last node has is on a majority, because its log is the shortest.
    var stored: [UInt64: [UInt8]] = [:]
    _ = try StoredLog(world.directory(nodes.upperBound)).replay(
      restore: { index, state in stored.updateValue(Array(state), forKey: index) == nil },
      apply: { index, entry in stored[index] = Array(entry) })
    #expect(stored.count > 600)
    for node in nodes { try convert(world, node) }
    for node in nodes { try world.start(node) }
    #expect(try world.commits { $0.propose([1, 2, 3], token: $1) })
    try expectAgreement(world, [[1, 2, 3]])
    try world.on {
      for member in world.members.values {
        #expect(stored.allSatisfy { member.applied[$0] == $1 })
        #expect(member.restores == (archive == .one ? [16_384] : []))
        // The program that made the archive's data has stayed as a standby.
        #expect(member.configuration.map(\.role) == nodes.map { _ in .voter } + [.standby])
      }
    }
    try world.finish()
  }

  @Test("A member refuses libraft's directory, changes nothing, and names the command")
  func unconverted() throws {
    let world: RaftWorld = try world(of: .one)
    let names: [String] = namesIn(world.directory(1))
    let error = #expect(throws: RaftLogError.self) { try world.start(1) }
    #expect(error?.message.contains("aloft-node convert-log") == true)
    #expect(namesIn(world.directory(1)) == names)
    try world.finish()
  }

  @Test("A member without a leader that hears one of libraft ends, and names the command")
  func unconvertedPeer() throws {
    let world = try RaftWorld()
    let two = try world.start(2)
    try world.on { two.hear([RaftCodec.libraftMark, 1, 0, 0, 0, 0, 0, 0], from: 1) }
    try #require(world.until { two.ended != nil && two.log == nil })
    #expect(try world.on { two.ended }?.contains("aloft-node convert-log") == true)
    try world.finish()
  }

  @Test("A log that is in use or converted stays as it is, and so does the former log")
  func refused() throws {
    let world: RaftWorld = try world(of: .one)
    let file: Int32 = open("\(world.directory(1))/aloft-member", O_RDONLY | O_CLOEXEC)
    try #require(flock(file, LOCK_EX) == 0)
    let error = #expect(throws: RaftLogError.self) { try self.convert(world, 1) }
    #expect(error?.errno == EBUSY)
    flock(file, LOCK_UN)
    close(file)
    try convert(world, 1)
    #expect(namesIn(LogConversion.former(world.directory(1))).contains("metadata1"))
    #expect(throws: RaftLogError.self) { try self.convert(world, 1) }
    let one = try world.start(1)
    try #require(world.until { one.isSelf })
    #expect(try world.on { one.restores } == [16_384])
    try world.finish()
  }

  @Test("A file that a killed node had open is converted up to its torn end")
  func killed() throws {
    let world: RaftWorld = try world(of: .one)
    let directory: String = world.directory(1)
    let path: String = "\(directory)/open-1"
    try #require(rename("\(directory)/0000000000016386-0000000000017165", path) == 0)
    let file: Int32 = open(path, O_RDWR)
    let torn: [UInt8] = (0..<300).map { UInt8(truncatingIfNeeded: $0 &* 41 &+ 1) }
    #expect(pwrite(file, torn, torn.count, lseek(file, 0, SEEK_END)) == torn.count)
    #expect(ftruncate(file, 8 << 20) == 0)
    close(file)
    try convert(world, 1)
    let one = try world.start(1)
    try #require(world.until { one.isSelf })
    #expect(try world.on { one.lastIndex } == 17_165)
    try world.finish()
  }

  @Test("A log with a damaged file isn't converted: the sentence names the file")
  func damaged() throws {
    let world: RaftWorld = try world(of: .one)
    let names: [String] = namesIn(world.directory(1))
    let closed: String = try #require(names.last { $0.first?.isNumber == true })
    let file = open("\(world.directory(1))/\(closed)", O_RDWR)
    let middle = lseek(file, 0, SEEK_END) / 2
    var byte: UInt8 = 0
    #expect(pread(file, &byte, 1, middle) == 1)
    byte ^= 1
    #expect(pwrite(file, &byte, 1, middle) == 1)
    close(file)
    let error = #expect(throws: RaftLogError.self) { try self.convert(world, 1) }
    #expect(error?.message.contains(closed) == true)
    #expect(namesIn(world.directory(1)) == names)
    #expect(namesIn(world.directory(1) + ".new") == [])
    try world.finish()
  }
}
