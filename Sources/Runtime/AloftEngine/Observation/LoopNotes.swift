import AloftAtomics
import AloftQueue
import AloftRegistry
import AloftSystem
import Synchronization

/// What other threads can learn of a loop without its help. No lock is held across a call of the
/// program, so all of it can be read while the loop hangs.
package final class LoopNotes: @unchecked Sendable {
  // @unchecked: the bell is set before the loop starts; all else is atomic or locked.
  struct Stalls {
    var count: UInt64 = 0
    var last: LoopStall?
    /// The loop's counter during the last one.
    var turns: UInt64 = 0
  }

  struct Restarts {
    var count: UInt64 = 0
    var workers: [RuntimeSnapshot.Worker] = []
  }

  /// Restarts are counted for so many names, because a program may make up names for ever.
  private static let workersMax: Int = 32

  let pools: PoolRoster = .init()
  let censuses: CensusRequests = .init()
  let stalls: Locked<Stalls> = .init(.init())
  let restarts: Locked<Restarts> = .init(.init())
  let probe: Locked<ThreadProbe?> = .init(nil)
  var monitorBell: Doorbell?
  private let threadID: Atomic<Int> = .init(0)
  private let workerNames: Locked<ShardedDictionary<UInt64, String>> = .init(.init())
  private let entityNames: Locked<ShardedDictionary<UInt64, [UInt8]>> = .init(.init())

  /// The kernel's number of the loop's thread; 0 before its start and in a simulation.
  var thread: Int { threadID.load(ordering: .relaxed) }

  /// On the loop's thread, before its first turn.
  package func noteThread() {
    threadID.store(currentThreadID(), ordering: .relaxed)
    probe.value = ThreadProbe()
  }

  @inline(never)
  func wakeMonitor() { monitorBell?.ring() }

  /// A worker gets a mailbox, or loses it.
  func noteWorker(_ name: String?, leaves former: MailboxID?, for mailbox: MailboxID?) {
    guard let name else { return }
    workerNames.withLock { names in
      if let former { names[former.rawValue] = nil }
      if let mailbox { names[mailbox.rawValue] = name }
      if names.count == 0 { names = ShardedDictionary() }
    }
  }

  /// The name of the mailbox's worker, or else one that it has in the registry.
  func name(of mailbox: MailboxID, in names: Names) -> String? {
    workerNames.withLock { $0[mailbox.rawValue] } ?? names.name(of: .mailbox(mailbox.rawValue))
  }

  /// Any thread: an entity of this loop's node comes into memory, or with nil leaves it.
  /// - Parameter name: its kind and its name, each behind a byte 0xFF, as the node keeps them.
  package func noteEntity(_ call: LoopCall, name: [UInt8]?) {
    entityNames.withLock { $0[call.subject] = name }
  }

  /// In the form `kind/name`.
  func name(ofEntity call: LoopCall) -> String? {
    guard let bytes: [UInt8] = entityNames.withLock({ $0[call.subject] }) else { return nil }
    let text: [UInt8] = bytes.dropFirst().map { $0 == 0xFF ? UInt8(ascii: "/") : $0 }
    return String(decoding: text, as: UTF8.self)
  }

  /// Where the list is full, a new name replaces the oldest of those with the fewest restarts.
  func noteRestart(of name: String?, by supervisor: String?) {
    restarts.withLock { all in
      all.count += 1
      var fewest: Int = 0
      for index in all.workers.indices {
        if all.workers[index].name == name, all.workers[index].supervisor == supervisor {
          all.workers[index].restarts += 1
          return
        }
        if all.workers[index].restarts < all.workers[fewest].restarts { fewest = index }
      }
      if all.workers.count == Self.workersMax { all.workers.remove(at: fewest) }
      all.workers.append(.init(name: name, supervisor: supervisor, restarts: 1))
    }
  }
}

extension Names {
  /// One of the names of a mailbox or a connection, for people to read.
  func name(of owner: Target) -> String? { section { $0.anyName(of: owner) } }
}
