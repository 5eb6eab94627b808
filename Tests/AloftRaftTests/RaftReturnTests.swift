import AloftEngine
import AloftLog
import AloftMembership
import AloftRaft
import Glibc
import Testing

/// A member comes back, and its directory isn't what it was.
@Suite(.serialized) struct RaftReturnTests {
  /// One member alone with so many entries, stopped.
  private func alone(
    _ world: RaftWorld, _ count: UInt8 = 5, _ change: (inout RaftLogOptions) -> Void = { _ in }
  ) throws -> RaftMember {
    let one = try world.start(1, bootstraps: true, change)
    try #require(world.until { one.isSelf })
    for number in 0..<count {
      #expect(try world.outcome { $0.propose([number], token: $1) }?.isCommitted == true)
    }
    try world.stop(1)
    return one
  }

  private func refusal(_ world: RaftWorld, _ node: UInt8, returns: Bool = false) -> String? {
    do {
      try world.start(node) { $0.returns = returns }
      return nil
    } catch {
      return "\(error)"
    }
  }

  @Test("A copy of a directory is refused, and opens once its user vouches for it")
  func copied() throws {
    let world = try RaftWorld()
    let one = try alone(world)
    let before = try world.on { one.applied }
    // The kernel tells a file's birth to its tick, at most 10 ms.
    usleep(20_000)
    copyTree(world.directory(1), to: "\(world.root)/backup")
    removeTree(world.directory(1))
    try #require(rename("\(world.root)/backup", world.directory(1)) == 0)
    #expect(refusal(world, 1)?.contains("is a copy") == true)
    #expect(refusal(world, 1)?.contains("delete the line 'born'") == true)
    // Without that line it is also as earlier releases wrote it.
    vouch(for: world.directory(1))
    try world.start(1)
    try #require(world.until { one.isSelf })
    #expect(try world.on { one.applied } == before)
    try world.finish()
  }

  @Test("A directory that was moved whole opens")
  func moved() throws {
    let world = try RaftWorld()
    let one = try alone(world)
    let before = try world.on { one.applied }
    let other = "\(world.root)/other"
    try #require(rename(world.directory(1), other) == 0)
    try world.start(1) { $0.directory = other }
    try #require(world.until { one.isSelf })
    #expect(try world.on { one.applied } == before)
    try world.finish()
  }

  @Test("Who had a log doesn't begin with an empty directory, but where none was made yet")
  func emptied() throws {
    let world = try RaftWorld()
    mkdir(world.directory(1), 0o700)
    #expect(refusal(world, 1, returns: true)?.contains("mount it") == true)
    #expect(refusal(world, 2, returns: true) == nil)
    try world.stop(2)
    #expect(refusal(world, 2, returns: true) == nil)
    try world.finish()
  }

  @Test("Who lost its log votes for nobody until it has all that it may have confirmed")
  func lostLog() throws {
    let world = try RaftWorld()
    try world.form(3) { $0.timing = .steady }
    let (former, lost) = try world.leaderAndFollower()
    let third: UInt8 = former.node
    let leader = try #require(try world.on { world.members[6 - third - lost.node] })
    #expect(try world.outcome { $0.propose([1], token: $1) }?.isCommitted == true)
    try world.stop(lost.node)
    removeTree(world.directory(lost.node))
    // A leader that knows what it had confirmed would end it.
    try world.on { former.log?.transferLeadership(to: leader.id) }
    try #require(world.until { leader.isSelf })
    nonisolated(unsafe) var grants: [Bool] = []
    try world.on {
      world.filter = { [unowned world] from, to, message in
        if from == lost.node, let grant: Bool = Wire.grant(message) { grants.append(grant) }
        world.noteChange()
        return from != lost.node && to != lost.node
      }
    }
    try world.start(lost.node) { $0.timing = .steady }
    let request = RaftMessage.ask(last: 0, lastTerm: 0, isTrial: false, isForced: true)
    try world.on { lost.hear(request, term: 1, from: third) }
    try #require(world.until { grants.count == 1 })
    #expect(try world.on { grants } == [false])
    try world.on {
      world.filter = nil
      leader.log?.reach(lost.id)
    }
    try #require(world.until { lost.lastIndex == leader.lastIndex })
    #expect(try world.commits { $0.propose([2], token: $1) })
    try #require(world.until { lost.applied.values.contains([2]) })
    try world.on {
      world.filter = { [unowned world] from, _, message in
        if from == lost.node, let grant: Bool = Wire.grant(message) { grants.append(grant) }
        world.noteChange()
        return from != lost.node
      }
      let request = RaftMessage.ask(last: 1_000, lastTerm: 9, isTrial: false, isForced: true)
      lost.hear(request, term: 10, from: third)
    }
    try #require(world.until { grants.count == 2 })
    #expect(try world.on { grants } == [false, true])
    try world.finish()
  }

  /// As with a snapshot of a virtual machine, which puts the times of files back as well.
  @Test("A leader tells who lacks what it had confirmed, and that one ends")
  func olderDisk() throws {
    let world = try RaftWorld()
    try world.form(3) { $0.timing = .steady }
    let (_, old) = try world.leaderAndFollower()
    try world.stop(old.node)
    let (directory, backup) = (world.directory(old.node), "\(world.root)/backup")
    copyTree(directory, to: backup)
    try world.start(old.node) { $0.timing = .steady }
    #expect(try world.outcome { $0.propose([1], token: $1) }?.isCommitted == true)
    try #require(world.until { old.applied.values.contains([1]) })
    // Without the third member, an entry is committed only once this one has confirmed it.
    try world.stop(6 - world.whoLeads().node - old.node)
    #expect(try world.outcome { $0.propose([2], token: $1) }?.isCommitted == true)
    try world.stop(old.node)
    removeTree(directory)
    try #require(rename(backup, directory) == 0)
    vouch(for: directory)
    try world.start(old.node) { $0.timing = .steady }
    try #require(world.until { old.ended != nil })
    #expect(try world.on { old.ended }?.contains("put back to an earlier day") == true)
    try world.finish()
  }

  @Test("A founder whose first start found no room founds at the next one")
  func foundsAgain() throws {
    let world = try RaftWorld()
    let directory = world.directory(1)
    mkdir(directory, 0o700)
    // A log needs little more than its member's file.
    guard mount("tmpfs", directory, "tmpfs", 0, "size=4k,mode=0700") == 0 else {
      // Only root may mount.
      return try world.finish()
    }
    defer { umount2(directory, Int32(MNT_DETACH)) }
    let one = try world.start(1, bootstraps: true)
    try #require(world.until { one.ended != nil && one.log == nil })
    try #require(
      mount("tmpfs", directory, "tmpfs", UInt(MS_REMOUNT), "size=64m,mode=0700") == 0)
    try world.start(1) { $0.returns = true }
    try #require(world.until { one.isSelf || one.ended != nil })
    #expect(try world.outcome { $0.propose([1], token: $1) }?.isCommitted == true)
    #expect(!memberLines(directory).contains("founding"))
    try world.finish()
  }

}

/// What an operator does who knows that a copied directory is the newest.
func vouch(for directory: String) { removeLine("born ", in: directory) }

/// As after a crash before the mark followed the log, and as earlier releases wrote the file.
func forgetMark(in directory: String) { removeLine("reached ", in: directory) }

private func removeLine(_ beginning: String, in directory: String) {
  let path = "\(directory)/aloft-member"
  let lines = memberLines(directory).filter { !$0.hasPrefix(beginning) }
  let file = open(path, O_WRONLY | O_TRUNC)
  _ = Array((lines.joined(separator: "\n") + "\n").utf8).withUnsafeBytes {
    write(file, $0.baseAddress, $0.count)
  }
  close(file)
}

func memberLines(_ directory: String) -> [String] {
  let file = open("\(directory)/aloft-member", O_RDONLY)
  defer { close(file) }
  var bytes = [UInt8](repeating: 0, count: 256)
  let count = read(file, &bytes, bytes.count)
  return String(decoding: bytes.prefix(max(count, 0)), as: UTF8.self).split(separator: "\n")
    .map(String.init)
}
