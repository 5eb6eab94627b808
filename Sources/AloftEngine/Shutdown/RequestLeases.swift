import AloftAtomics
import AloftPool

/// Which client's request has taken the last lease of each of a pool's slots. A slot's words are
/// written by its borrower, and read by any thread.
struct LeaseRequesters: ~Copyable {
  /// A line for each slot, because different loops borrow them: the lease, and the client.
  private let words: WordBlock

  init(slots: Int) { words = WordBlock(words: slots * MemoryLine.words) }

  func note(_ lease: LeaseHandle, of client: ConnectionID) {
    words.memory.storeRelaxed(lease.slot * MemoryLine.words + 1, UInt(client.rawValue))
    words.memory.storeRelease(lease.slot * MemoryLine.words, UInt(lease.rawValue))
  }

  /// It may be a later lease's client if `lease` ends meanwhile.
  func client(of lease: LeaseHandle) -> ConnectionID? {
    guard words.memory.loadAcquire(lease.slot * MemoryLine.words) == UInt(lease.rawValue) else {
      return nil
    }
    let client: UInt = words.memory.loadRelaxed(lease.slot * MemoryLine.words + 1)
    return ConnectionID(rawValue: UInt64(client))
  }
}

extension PoolStore {
  /// Any thread, for a lease that a callback has got without waiting.
  @usableFromInline
  package func noteRequester(of lease: UInt64) {
    guard let loop = unsafe EventLoop.unretainedCurrent else { return }
    unsafe loop._withUnsafeGuaranteedRef { home.noteRequester(of: lease, on: $0) }
  }
}

extension PoolCoordinator {
  func noteRequester(of lease: UInt64, on loop: EventLoop) {
    guard loop.activity.mayServeClient, let client: ConnectionID = loop.causes.requester else {
      return
    }
    requesters.note(LeaseHandle(rawValue: lease), of: client)
  }
}

/// A lease that a client's request holds. Until it ends, the request may still be answered.
struct RequestLease {
  let pool: PoolCoordinator
  let lease: LeaseHandle
  let client: ConnectionID

  var isLent: Bool { pool.isLent(lease) }

  /// Otherwise it may last as long as its client, or longer.
  var endsWithRequest: Bool { pool.lendsPerRequest }

  /// Those of a loop's clients, from the pools of all loops.
  static func all(on loop: EventLoop) -> [RequestLease] {
    let homes: [EventLoop] = loop.siblings.isEmpty ? [loop] : loop.siblings
    return homes.flatMap(\.notes.pools.all).flatMap { pool in
      pool.unboundLeases.compactMap { lease in
        guard let client: ConnectionID = pool.requesters.client(of: lease),
          client.loop == loop.number
        else { return nil }
        return RequestLease(pool: pool, lease: lease, client: client)
      }
    }
  }
}
