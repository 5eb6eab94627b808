import AloftLog
import AloftMembership
import Glibc
import Testing

/// Directories that have less than their member confirmed, and disks that are low.
@Suite(.serialized) struct LogMarkTests {
  private func write(_ world: RaftWorld, _ count: UInt8) throws {
    for number in 0..<count { #expect(try world.commits { $0.propose([number], token: $1) }) }
  }

  /// Why the member doesn't start; nil if it leads.
  private func refusal(_ world: RaftWorld) throws -> String? {
    do {
      let one = try world.start(1)
      try #require(world.until { one.isSelf || one.ended != nil && one.log == nil })
      return try world.on { one.ended }
    } catch let error as RaftLogError {
      return error.message
    }
  }

  @Test("A log without its newest file is refused")
  func newestFile() throws {
    let world = try RaftWorld()
    for _ in 0..<2 {
      try world.start(1, bootstraps: true)
      try write(world, 3)
      try world.stop(1)
    }
    let names = namesIn(world.directory(1)).filter { $0.hasPrefix("log-") }
    unlink("\(world.directory(1))/\(try #require(names.last))")
    #expect(try refusal(world)?.contains("older files were put back") == true)
    // Nothing but the mark shows it, and directories of earlier releases have none.
    forgetMark(in: world.directory(1))
    #expect(try refusal(world) == nil)
    try world.finish()
  }

  @Test(
    "A torn mark counts as none, and one without a checksum as in earlier releases",
    arguments: [true, false])
  func torn(hasChecksum: Bool) throws {
    let world: RaftWorld = try RaftWorld()
    try world.start(1, bootstraps: true)
    try write(world, 3)
    try world.stop(1)
    var lines: [String] = memberLines(world.directory(1))
    try #require(lines.removeLast().hasPrefix("checksum "))
    // Earlier releases read the mark only with exactly these numbers.
    var words: [Substring] = lines.removeLast().split(separator: " ")
    #expect(words.map(\.count) == [7, 20, 20])
    words[1] = words[1].prefix(16) + "1" + words[1].suffix(3)
    lines.append(words.joined(separator: " "))
    if hasChecksum { lines += memberLines(world.directory(1)).suffix(1) }
    let bytes: [UInt8] = Array((lines.joined(separator: "\n") + "\n").utf8)
    let file: Int32 = open("\(world.directory(1))/aloft-member", O_WRONLY | O_TRUNC)
    #expect(pwrite(file, bytes, bytes.count, 0) == bytes.count)
    close(file)
    let reason: String? = try refusal(world)
    #expect(hasChecksum ? reason == nil : reason?.contains("older files were put back") == true)
    try world.finish()
  }

  @Test("A member whose directory is deleted or emptied ends", arguments: [false, true])
  func deleted(isThere: Bool) throws {
    let world: RaftWorld = try RaftWorld()
    let one = try world.start(1, bootstraps: true)
    try write(world, 3)
    removeTree(world.directory(1))
    if isThere { try #require(mkdir(world.directory(1), 0o700) == 0) }
    try #require(world.until { one.ended != nil && one.log == nil })
    #expect(try world.on { one.ended }?.contains("was deleted") == true)
    try world.finish()
  }

  @Test("A copy gets out of date while the member runs, so a crash doesn't hide it")
  func running() throws {
    let world = try RaftWorld()
    try world.start(1, bootstraps: true) { $0.renewalSeconds = 0 }
    try write(world, 3)
    func born() -> String? { memberLines(world.directory(1)).first { $0.hasPrefix("born") } }
    let copied: String? = born()
    for _ in 0..<600 where born() == copied {
      try write(world, 1)
      usleep(50_000)
    }
    #expect(born() != copied)
    try world.stop(1)
    #expect(try refusal(world) == nil)
    try world.finish()
  }

  @Test("A copy from the same run is refused, even in place")
  func sameRun() throws {
    let world = try RaftWorld()
    try world.start(1, bootstraps: true)
    try write(world, 3)
    let path = "\(world.directory(1))/aloft-member"
    let earlier = Array((memberLines(world.directory(1)).joined(separator: "\n") + "\n").utf8)
    // The kernel tells a file's birth to its tick, at most 10 ms.
    usleep(20_000)
    try write(world, 3)
    try world.stop(1)
    let file = open(path, O_WRONLY | O_TRUNC)
    #expect(pwrite(file, earlier, earlier.count, 0) == earlier.count)
    close(file)
    #expect(try refusal(world)?.contains("is a copy") == true)
    try world.finish()
  }

  @Test("A member keeps committed entries that the leader lacks, and ends")
  func keeps() throws {
    let world = try RaftWorld()
    try world.form(3)
    try #require(
      world.until {
        world.members.values.allSatisfy { $0.configuration.count { $0.role == .voter } == 3 }
      })
    for node in 1...3 as ClosedRange<UInt8> { try world.stop(node) }
    copyTree(world.directory(2), to: "\(world.root)/backup")
    let one = try world.start(1)
    try world.start(2)
    try write(world, 8)
    try #require(world.until { one.applied.values.contains([7]) })
    let term = try world.on { one.term }
    for node in 1...2 as ClosedRange<UInt8> { try world.stop(node) }
    removeTree(world.directory(2))
    try #require(rename("\(world.root)/backup", world.directory(2)) == 0)
    vouch(for: world.directory(2))
    // The other two go on to a later term.
    while try world.on({ world.leader?.term ?? 0 }) <= term {
      for node in 2...3 as ClosedRange<UInt8> { try world.stop(node) }
      for node in 2...3 as ClosedRange<UInt8> { try world.start(node) }
      _ = try world.whoLeads()
    }
    try world.start(1)
    try #require(world.until { one.ended != nil })
    #expect(try world.on { one.ended }?.contains("has kept the entries") == true)
    try world.finish()
  }

  @Test("Essential entries may use the reserve")
  func essential() throws {
    let world = try RaftWorld()
    var disk = statvfs()
    try #require(statvfs(world.root, &disk) == 0)
    // Too large to be made, and twice that is more than there is; half of it is less.
    let one = try world.start(1, bootstraps: true) {
      $0.reserveBytes = UInt64(disk.f_bavail * disk.f_frsize)
    }
    try #require(world.until { one.isSelf })
    #expect(try world.outcome { $0.propose([1], token: $1) } == .busy)
    let outcome = try world.outcome { log, token in
      [2 as UInt8].withUnsafeBytes { log.propose(essential: $0, token: token) }
    }
    #expect(outcome?.isCommitted == true)
    let health = try #require(try world.on { one.log?.health })
    #expect(health.isLowOnSpace && health.refusedForDisk == 1)
    #expect(health.syncs > 0 && health.freeBytes != nil)
    try world.finish()
  }
}
