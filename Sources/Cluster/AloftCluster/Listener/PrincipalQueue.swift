import AloftAtomics
import AloftClientCore
import AloftSession

/// What a principal's connections use at a node. Used on the node's home loop only.
final class PrincipalShare {
  /// The kind, the number and the time limit come before a request's session.
  private static let sessionOffset: Int = 9

  var connections: Int = 0
  /// Writes that wait for the storage have their own queue, so that no read waits behind them.
  private(set) lazy var writes: PrincipalQueue = .init(of: .writes(principal), overload)
  private lazy var others: PrincipalQueue = .init(of: .reads(principal), overload)
  private let principal: Principal
  private let overload: Overload

  init(of principal: Principal, _ overload: Overload) {
    (self.principal, self.overload) = (principal, overload)
  }

  /// Nil for a frame that is no request.
  func queue(for frame: UnsafeRawBufferPointer) -> PrincipalQueue? {
    switch unsafe frame.first.flatMap(ClientFrameKind.init) {
    case .write, .repeatedWrite:
      unsafe SessionKeys.isLocal(text: .init(rebasing: frame.dropFirst(Self.sessionOffset)))
        ? others : writes
    case .newID, .query, .subscribe, .list: others
    default: nil
    }
  }
}

/// A principal's requests of one kind that are under way at a node, or wait until there are fewer.
final class PrincipalQueue: @unchecked Sendable {
  // @unchecked: used on the node's home loop only.
  let source: Overload.Source
  var requests: Int = 0
  var bytes: Int = 0
  /// Of its connections' ``ParkedWrites``.
  var parkedBytes: Int = 0
  /// Connections whose next request of this kind waits.
  var waiting: TurnQueue<ListenerConnection> = .init()
  /// Whether the loop is about to let them go on.
  var isDue: Bool = false
  var limit: WaitLimit

  init(of source: Overload.Source, _ overload: Overload) {
    (self.source, limit) = (source, WaitLimit(.node, overload))
  }

  var isForWrites: Bool { if case .writes = source { true } else { false } }
}

/// When a request was read that couldn't begin at once.
struct RequestWait {
  let time: UInt64
  /// The last applied entry then.
  let index: UInt64
}

/// What a request brings along when its turn comes.
struct RequestArrival {
  let queue: PrincipalQueue?
  /// Nil unless it had to wait.
  let wait: RequestWait?
}

/// Writes that wait for their principal's queue in the node's memory. In the socket they would hold
/// up the reads behind them.
struct ParkedWrites {
  struct Write {
    let frame: [UInt8]
    let wait: RequestWait
  }

  /// Of all connections of a node; a principal leaves as much free as it has. Beyond that, a
  /// connection isn't read until its write can begin.
  static let bytesMax: Int = 48 << 20

  private(set) var writes = FIFO<Write>()

  mutating func append(_ write: Write) { writes.append(write) }

  mutating func removeFirst() -> Write {
    let first: Write = writes[writes.startIndex]
    // The queue keeps what was taken for a while.
    writes[writes.startIndex] = Write(frame: [], wait: first.wait)
    writes.popFirst()
    return first
  }
}
