import AloftLog
import AloftMembership
import Glibc
import Testing

/// What a member makes of its files.
@Suite(.serialized) struct LogFileTests {
  @Test("Entries of the greatest size come to all members")
  func greatest() throws {
    let world = try RaftWorld()
    try world.form(3) {
      $0.entryBytesMax = 4 << 20
      $0.timing = .calm
    }
    let entry = [UInt8](repeating: 7, count: 4 << 20)
    #expect(try world.commits { $0.propose(entry, token: $1) })
    try #require(
      world.until { world.members.values.allSatisfy { $0.applied.values.contains(entry) } })
    #expect(try world.outcome { $0.propose(entry + [1], token: $1) }?.isFailed == true)
    try world.finish()
  }

  /// The newest file of the log, of a member alone that was stopped.
  private func written(_ world: RaftWorld, _ count: UInt8) throws -> (path: String, bytes: Int) {
    let one = try world.start(1, bootstraps: true)
    try #require(world.until { one.isSelf })
    for number in 0..<count {
      #expect(try world.outcome { $0.propose([number], token: $1) }?.isCommitted == true)
    }
    try world.stop(1)
    let files = namesIn(world.directory(1)).filter { $0.hasPrefix("log-") }
    let path = "\(world.directory(1))/\(try #require(files.last))"
    var status = stat()
    stat(path, &status)
    return (path, Int(status.st_size))
  }

  @Test("A write that was torn is cut off, and all before it is there", arguments: [1, 40, 90])
  func torn(bytes: Int) throws {
    let world = try RaftWorld()
    let (path, size) = try written(world, 9)
    let file = open(path, O_RDWR)
    // Behind the last entry's batch is the empty one of a stop.
    ftruncate(file, off_t(size - bytes))
    close(file)
    forgetMark(in: world.directory(1))
    let one = try world.start(1)
    try #require(world.until { one.isSelf || one.ended != nil })
    try world.on {
      let numbers = one.applied.values.map { $0[0] }.sorted()
      #expect(numbers.count >= 8 && numbers == Array(0..<UInt8(numbers.count)))
    }
    #expect(try world.outcome { $0.propose([99], token: $1) }?.isCommitted == true)
    try world.finish()
  }

  @Test("A log that is damaged, or has lost files, isn't read: the sentence says what to do")
  func damaged() throws {
    let world = try RaftWorld()
    let (path, size) = try written(world, 9)
    let file = open(path, O_RDWR)
    #expect(pwrite(file, [0xFF, 0xFF], 2, off_t(size / 2)) == 2)
    close(file)
    let one = try world.start(1)
    try #require(world.until { one.ended != nil && one.log == nil })
    #expect(try world.on { one.ended }?.contains("join again") == true)
    unlink(path)
    let error = #expect(throws: RaftLogError.self) { try world.start(1) }
    #expect(error?.message.contains("restore them all") == true)
    try world.finish()
  }
}
