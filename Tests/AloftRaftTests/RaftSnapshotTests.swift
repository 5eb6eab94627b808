import AloftEngine
import AloftLog
import AloftMembership
import AloftRaft
import Glibc
import Testing

/// Snapshots that are damaged, large, or larger than the disk has room for.
@Suite(.serialized) struct RaftSnapshotTests {
  /// The files with states, the newest last.
  private func states(_ directory: String) -> [String] {
    namesIn(directory).filter { $0.hasPrefix("snapshot-") && !$0.contains(".") }
      .sorted { index($0) < index($1) }
  }

  private func index(_ name: String) -> Int { Int(name.split(separator: "-")[1]) ?? 0 }

  private func damage(_ path: String) throws {
    let file = open(path, O_RDWR)
    defer { close(file) }
    var byte: UInt8 = 0
    try #require(pread(file, &byte, 1, off_t(SnapshotHead.bytes + 40)) == 1)
    byte ^= 1
    try #require(pwrite(file, &byte, 1, off_t(SnapshotHead.bytes + 40)) == 1)
  }

  private func write(_ count: Int, _ world: RaftWorld) throws {
    for number in 0..<count {
      let entry = [UInt8](repeating: UInt8(number & 255), count: 2_000)
      #expect(try world.commits { $0.propose(entry, token: $1) })
    }
  }

  @Test("A member with a damaged snapshot counts it, and has all again")
  func fetched() throws {
    let world = try RaftWorld()
    let options: (inout RaftLogOptions) -> Void = {
      $0.snapshotEntries = 50
      $0.trailingEntries = 5
    }
    try world.form(3, options)
    try write(120, world)
    let (_, damaged) = try world.leaderAndFollower()
    try #require(world.until { damaged.log!.statistics.snapshots.made > 0 })
    try world.stop(damaged.node)
    let directory = world.directory(damaged.node)
    try damage("\(directory)/\(#require(states(directory).last))")
    try world.start(damaged.node, options)
    try expectAgreement(world, [])
    #expect(try world.on { damaged.log!.statistics.snapshots.damaged } == 1)
    try world.finish()
  }

  /// With nobody to ask.
  @Test(
    "A damaged snapshot is passed over for the one before, if that is whole", arguments: [1, 2])
  func passedOver(damaged: Int) throws {
    let world = try RaftWorld()
    let options: (inout RaftLogOptions) -> Void = {
      $0.snapshotEntries = 50
      $0.trailingEntries = 1
      $0.segmentBytes = 65_536
    }
    let one = try world.start(1, bootstraps: true, options)
    try #require(world.until { one.isSelf })
    try write(180, world)
    try #require(world.until { one.log!.statistics.snapshots.made >= 2 })
    let before = try world.on { one.applied }
    try world.stop(1)
    let directory = world.directory(1)
    for name in states(directory).suffix(damaged) { try damage("\(directory)/\(name)") }
    try world.start(1, options)
    try #require(world.until { one.isSelf || one.ended != nil })
    try world.on {
      if damaged == 1 {
        #expect(one.ended == nil)
        #expect(one.applied == before)
      } else {
        #expect(one.ended?.contains("is damaged") == true)
      }
    }
    try world.finish()
  }

  @Test("An answer that a snapshot has arrived may be lost")
  func answerLost() throws {
    let world = try RaftWorld()
    let options: (inout RaftLogOptions) -> Void = {
      $0.snapshotEntries = 50
      $0.trailingEntries = 5
    }
    let one = try world.start(1, bootstraps: true, options)
    try #require(world.until { one.isSelf })
    try write(120, world)
    try #require(world.until { one.log!.statistics.snapshots.made > 0 })
    try write(20, world)
    let two = try world.start(2, options)
    nonisolated(unsafe) var isLost: Bool = false
    try world.on {
      world.filter = { from, _, message in
        guard from == 2, !isLost, case .has(1..., _, _) = Wire.message(message) else { return true }
        isLost = true
        return false
      }
    }
    #expect(try world.commits { $0.change(.add(two.id, role: .standby), token: $1) })
    #expect(try world.until { two.lastIndex == one.lastIndex })
    #expect(try world.on { isLost && two.restores.count == 1 && two.applied == one.applied })
    try world.finish()
  }

  @Test("A state of many pieces is read at a start, and reaches a new member")
  func large() throws {
    let world = try RaftWorld()
    let options: (inout RaftLogOptions) -> Void = {
      $0.snapshotEntries = 50
      $0.trailingEntries = 5
    }
    let one = try world.start(1, bootstraps: true, options)
    try #require(world.until { one.isSelf })
    for number in 0..<120 {
      let entry = [UInt8](repeating: UInt8(number), count: 10_000)
      #expect(try world.commits { $0.propose(entry, token: $1) })
    }
    try #require(world.until { one.log!.statistics.snapshots.made >= 2 })
    let before = try world.on { one.applied }
    try world.stop(1)
    try world.start(1, options)
    try #require(world.until { one.isSelf || one.ended != nil })
    #expect(try world.on { one.applied } == before)
    let two = try world.start(2, options)
    #expect(try world.commits { $0.change(.add(two.id, role: .voter), token: $1) })
    try expectAgreement(world, [])
    #expect(try world.on { !two.restores.isEmpty })
    try world.finish()
  }

  @Test("Where the next snapshot finds no room writes are refused, and go on when there is some")
  func noRoom() throws {
    let world = try RaftWorld()
    let directory = world.directory(1)
    mkdir(directory, 0o700)
    guard mount("tmpfs", directory, "tmpfs", 0, "size=24m,mode=0700") == 0 else {
      // Only root may mount.
      return try world.finish()
    }
    defer { umount2(directory, Int32(MNT_DETACH)) }
    let one = try world.start(1, bootstraps: true) {
      $0.segmentBytes = 256 << 10
      $0.reserveBytes = 1 << 20
      $0.snapshotEntries = 1 << 20
      $0.snapshotLogBytes = 2 << 20
      $0.trailingBytes = 1 << 20
    }
    try #require(world.until { one.isSelf })
    let entry = [UInt8](repeating: 1, count: 60_000)
    var outcome: LogOutcome?
    for _ in 0..<1_000 {
      outcome = try world.outcome(of: one) { $0.propose(entry, token: $1) }
      guard outcome?.isCommitted == true else { break }
    }
    #expect(outcome == .busy)
    try world.on {
      #expect(one.ended == nil)
      #expect(one.log!.statistics.snapshots.bytes > 4 << 20)
    }
    try #require(
      mount("tmpfs", directory, "tmpfs", UInt(MS_REMOUNT), "size=200m,mode=0700") == 0)
    #expect(try world.commits { $0.propose(entry, token: $1) })
    try world.finish()
  }
}
