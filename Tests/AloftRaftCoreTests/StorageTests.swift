import AloftClusterSim
import AloftMembership
import AloftRaft
import CAloftSystem
import Testing

/// What is on a disk after all that can befall it, and what a start makes of it.
@Suite struct StorageTests {
  /// A node alone that has written some batches, and has been killed.
  private func written(_ count: Int) -> LogWorld {
    var options = LogWorldOptions()
    options.nodes = 1
    let world = LogWorld(seed: 3, options: options)
    world.start(1)
    _ = world.isLed(within: second)
    world.commit(count, at: 1)
    world.run(for: 10 * milliseconds)
    world.crash(1, power: false, done: .none)
    return world
  }

  /// The whole log lies in one file: its name and bytes.
  private func file(of world: LogWorld) -> (name: String, bytes: [UInt8]) {
    let name = world[1].files.names()[0]
    return (name, world[1].files.read(name, at: 0, count: .max / 2))
  }

  private func files(_ name: String, _ bytes: [UInt8]) -> SimFiles {
    var files = SimFiles()
    _ = try? files.carryOut(.write(name, at: 0, bytes))
    return files
  }

  @Test("A file that ends anywhere is a shorter log")
  func torn() throws {
    let (name, bytes) = file(of: written(8))
    var last: UInt64 = 0
    for end in 0...bytes.count {
      let found = try LogRecovery(files(name, Array(bytes[..<end])))
      #expect(found.end == last || found.end == last + 1 || last == 0)
      last = found.end
    }
    #expect(last >= 9)
  }

  @Test("A damaged byte is refused, but in the last batch, which may be torn")
  func damaged() throws {
    let (name, bytes) = file(of: written(8))
    let whole = try LogRecovery(files(name, bytes)).end
    var cut = 0
    for place in bytes.indices {
      var changed = bytes
      changed[place] ^= 4
      guard let found = try? LogRecovery(files(name, changed)) else { continue }
      #expect(found.end == whole - 1 && place > bytes.count - 200, "byte \(place)")
      cut += 1
    }
    #expect(cut > 0)
  }

  @Test("Of a damaged log everything before the damage is saved, with a warning")
  func salvaged() throws {
    let (name, bytes) = file(of: written(8))
    let whole = try LogSalvage(files(name, bytes))
    #expect(whole.faults.isEmpty && whole.entries.count >= 9)
    var ends: [Int] = []
    var at: Int = 0
    while let (record, _, end) = try Record.read(bytes, at: at) {
      if case .entry = record { ends.append(end) }
      at = end
    }
    for place in 0..<at {
      var changed = bytes
      changed[place] ^= 4
      let found = try LogSalvage(files(name, changed))
      #expect(whole.entries.starts(with: found.entries) && !found.faults.isEmpty, "byte \(place)")
      #expect(found.entries.count >= ends.count { $0 <= place }, "byte \(place)")
    }
  }

  @Test("Entries that a damaged record had replaced aren't joined to their successors")
  func replacedBehindDamage() throws {
    func entry(_ index: UInt64, term: UInt64) -> Record {
      .entry(index, LogEntry(term: term, kind: .command, bytes: [1]))
    }
    var bytes: [UInt8] = []
    for record in [entry(1, term: 1), entry(2, term: 1)] { record.write(to: &bytes, batch: 1) }
    bytes += [UInt8](repeating: 0xFF, count: 97)
    entry(3, term: 2).write(to: &bytes, batch: 2)
    let found = try LogSalvage(files("log-1", bytes))
    #expect(found.entries.count == 2 && found.faults.count == 2)
  }

  @Test("What is refused is told in a sentence that says what to do")
  func sentence() {
    let (name, bytes) = file(of: written(8))
    var changed = bytes
    changed[100] ^= 4
    let error = #expect(throws: StorageDamage.self) { try LogRecovery(files(name, changed)) }
    #expect(error?.description.contains("may be the last copy") == true)
  }

  /// A node alone writes entries and snapshots, and something happens at each piece of its disk's
  /// work in turn. What was acknowledged is there when it's back.
  private func survive(_ misfortune: (LogWorld) -> Void) {
    for work in 0..<100 {
      var options = LogWorldOptions()
      options.nodes = 1
      let world = LogWorld(seed: UInt64(work), options: options)
      world.start(1)
      var isStruck = false
      for _ in 0..<140 {
        if world[1].works >= work, !isStruck {
          isStruck = true
          misfortune(world)
        }
        // Whoever hasn't even founded its cluster does so.
        world.start(1)
        if let leader = world.leader { world.propose(to: leader) }
        world.run(for: 2 * milliseconds)
      }
      _ = world.run(within: second) { world.leader != nil }
      #expect(world.commit(at: 1), "work \(work)")
      #expect(world.result.violation == nil, "work \(work)")
    }
  }

  @Test("The power fails at any piece of the disk's work")
  func power() { survive { $0.crash(1, power: true) } }

  @Test("The process is killed at any piece of the disk's work, and then the power fails")
  func kill() {
    survive { world in
      world.crash(1, power: false)
      world.start(1)
      world.run(for: milliseconds)
      world.crash(1, power: true)
    }
  }

  @Test("The power fails before a log is reset to the snapshot that contradicts it")
  func contradicted() throws {
    let world = LogWorld(seed: 3)
    world.form(3, ledBy: 1)
    // These never reach the others, which agree on fewer.
    world.isolate(1)
    for _ in 0..<100 { world.propose(to: 1) }
    #expect(world.run(within: 5 * second) { world.leader.map { $0 != 1 } ?? false })
    let leader = try #require(world.leader)
    #expect(world.commit(90, at: leader))
    world[1].holds = .snapshots
    world.join()
    world.run(for: 50 * milliseconds)
    let last = world.last(of: 1)
    // The snapshot is written while the log is busy with a new term.
    world.letGo(1)
    world[1].holds = .log
    let term = try #require(world[1].member?.core.term)
    world.say(.lacks(previous: 0, hint: 0), term: term + 1, from: 5 - leader, to: 1)
    #expect(world.run(within: second) { world.last(of: 1) < last })
    world.crash(1, power: true, done: .none)
    world[1].holds = nil
    world.start(1)
    #expect(world.run(within: 5 * second) { world.leader != nil })
    #expect(world.commit(at: world.leader ?? 2))
    #expect(world.run(within: second) { world.last(of: 1) == world.last(of: 2) })
    #expect(world.result.violation == nil)
  }

  @Test("Any sync fails, and any write")
  func failure() {
    survive { $0[1].files.failingSyncs = 1 }
    survive { $0[1].files.failingWrites = 1 }
  }

  @Test("A log that was stopped tells damage to its last entry from a torn end")
  func stopped() {
    var options = LogWorldOptions()
    options.nodes = 1
    let world = LogWorld(seed: 3, options: options)
    world.start(1)
    _ = world.isLed(within: second)
    world.commit(3, at: 1)
    world.stop(1)
    #expect(world.run(within: second) { !world[1].isUp })
    let (name, bytes) = file(of: world)
    // The last 32 bytes are the end of an empty batch, the 32 before that of the last entry's.
    var changed = bytes
    changed[bytes.count - 40] ^= 1
    #expect(throws: StorageDamage.self) { try LogRecovery(files(name, changed)) }
    #expect(throws: Never.self) { try LogRecovery(files(name, bytes)) }
  }

  @Test("Sums are those of RFC 3720")
  func sums() {
    #expect(Checksum.of(Array("123456789".utf8)) == 0xE306_9283)
    #expect(Checksum.of([UInt8](repeating: 0, count: 32)) == 0x8A91_36AA)
    #expect(Checksum.of([UInt8](repeating: 0xFF, count: 32)) == 0x62A8_AB43)
  }

  #if arch(x86_64) || arch(arm64)
    @Test("The processor's instruction is used, so the next test compares it with the tables")
    func instruction() {
      var sum: UInt32 = 0
      #expect(aloft__crc32c(&sum, Array("123456789".utf8), 9))
      #expect(sum == 0xE306_9283)
    }
  #endif

  @Test("Processors with and without the instruction have the same sums")
  func portableSums() {
    let bytes: [UInt8] = (0..<80).map { UInt8(truncatingIfNeeded: $0 &* 151 &+ 7) }
    bytes.withUnsafeBytes { all in
      for start in 0..<9 {
        for end in start...all.count {
          let part = UnsafeRawBufferPointer(rebasing: all[start..<end])
          #expect(Checksum.of(part, after: 0xA5) == Checksum.byTables(part, after: 0xA5))
        }
      }
    }
  }
}
