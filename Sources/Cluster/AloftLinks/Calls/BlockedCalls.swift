import AloftAtomics
import AloftEngine
package import AloftMembership
import AloftQueue

/// The program's calls to one peer that wait for the link's credit, in the order of their making.
///
/// Such a call is in the table of calls like any other, so its deadline, its cancellation, the end
/// of its link and a shutdown treat it alike. But the link gets its bytes only when it has room, so
/// a call that ends before that has certainly not run. Used on the table's loop only.
@safe
package struct BlockedCalls {
  fileprivate final class Call {
    enum Stage { case waiting, sending, sent }

    let kind: UInt8
    let dueMs: UInt64
    var bytes: [UInt8]
    var stage: Stage = .waiting

    init(kind: UInt8, _ bytes: [UInt8], dueMs: UInt64) {
      (self.kind, self.bytes, self.dueMs) = (kind, bytes, dueMs)
    }
  }

  /// The table of calls owns the call, so the bytes of one that has ended are freed at once.
  fileprivate struct Entry {
    let id: CallID
    weak var call: Call?
  }

  /// The part that a peer stores.
  struct Queue {
    fileprivate var entries: FIFO<Entry> = .init()
    /// The number that the last call from this queue has on its stream.
    fileprivate var lastNumber: UInt64?
  }

  private let table: LinkTable
  private let peer: LinkPeer
  private let stream: UInt16

  init?(of state: UnsafeMutablePointer<PeerState>, in table: LinkTable) {
    guard let peer: LinkPeer = unsafe state.pointee.peer?.takeUnretainedValue(),
      let stream: UInt16 = table.options.answersStream
    else { return nil }
    (self.table, self.peer, self.stream) = (table, peer, stream)
  }

  private var state: UnsafeMutablePointer<PeerState> { unsafe peer.state }
  private var nowMs: UInt64 { table.loop.turnTime / 1_000_000 }

  /// Whether a call that may wait has to go behind others, instead of straight to the link.
  package static func exist(for id: NodeID, in table: LinkTable) -> Bool {
    unsafe table.byID[Int(id.rawValue)]?.pointee.hasBlockedCalls == true
  }

  /// Makes a call on `answersStream` as soon as the link has room. The result is never
  /// `wouldBlock`. A call that has started ends with one of the closures, unless it is cancelled.
  /// - Parameters:
  ///   - timeout: the milliseconds for the wait and the answer together.
  ///   - unsent: gets `wouldBlock` if the time is over first, and `noLink` if the link ends first.
  package static func call(
    to id: NodeID, in table: LinkTable, kind: UInt8, _ bytes: [UInt8], timeout: UInt32,
    answer: @escaping (CallOutcome) -> Void, unsent: @escaping (CallStart) -> Void
  ) -> CallStart {
    guard let state = unsafe table.byID[Int(id.rawValue)], unsafe state.pointee.isUp,
      let blocked = unsafe BlockedCalls(of: state, in: table),
      unsafe table.admits(state, blocked.stream)
    else { return .noLink }
    guard unsafe bytes.count <= state.pointee.messageMax else { return .tooLarge }
    let call = Call(kind: kind, bytes, dueMs: blocked.nowMs + UInt64(timeout))
    return blocked.append(call) { outcome in
      guard call.stage == .waiting else { return answer(outcome) }
      if case .timedOut = outcome { unsent(.wouldBlock) } else { unsent(.noLink) }
    }
  }

  private func append(_ call: Call, _ ended: @escaping (CallOutcome) -> Void) -> CallStart {
    // The turn's clock may be a tick old, so one more is added.
    let due: UInt64 = call.dueMs + 1
    let id: CallID? = unsafe table.calls.pointee.insert(
      peer: state.pointee.number, link: state.pointee.link, stream: stream, due: due,
      .closure(ended))
    guard let id else { return .tooMany }
    if unsafe due < table.calls.pointee.armed { table.armCallTimer(at: due) }
    unsafe table.counts.pointee.callsStarted += 1
    peer.blockedCalls.entries.append(Entry(id: id, call: call))
    unsafe state.pointee.hasBlockedCalls = true
    sendWhileWritable()
    return .started(id)
  }

  /// A refusal by the link makes it call this again when it has room.
  func sendWhileWritable() {
    while let (id, call) = first(), call.stage == .waiting {
      // The link may flush its connection meanwhile, and call this function from there.
      call.stage = .sending
      let (bytes, head): ([UInt8], (UInt64, UInt64)) = (call.bytes, words(of: call, id))
      let result: LinkSendResult = unsafe bytes.withUnsafeBytes {
        unsafe table.put(state, .call, stream, call.kind, head, $0)
      }
      guard result == .accepted else {
        call.stage = .waiting
        return
      }
      noteSent(call)
    }
  }

  /// Answers share the stream, and don't wait for room. So that a steady flow of them can't keep
  /// the calls out, one call at a time takes a place among them.
  func sendOneBeforeAnswer() {
    guard let (id, call) = first(), call.stage == .waiting else { return }
    let out = unsafe state.pointee.out.find(stream)
    if let last: UInt64 = peer.blockedCalls.lastNumber,
      let unsent = unsafe Waiting(address: out.pointee.next),
      unsafe Int64(bitPattern: last &- out.pointee.number(of: unsent)) >= 0
    {
      return
    }
    let (bytes, head): ([UInt8], (UInt64, UInt64)) = (call.bytes, words(of: call, id))
    let block = unsafe bytes.withUnsafeBytes { unsafe LinkTable.copy(.call, head, $0) }
    unsafe table.enqueue(state, .call, stream, call.kind, block)
    noteSent(call)
  }

  /// The link has ended, and the table of calls reports that to the callers.
  func removeAll() {
    peer.blockedCalls = Queue()
    unsafe state.pointee.hasBlockedCalls = false
  }

  /// Drops the entries of calls that were sent or have ended, up to the first other one.
  private func first() -> (CallID, Call)? {
    while let entry: Entry = peer.blockedCalls.entries.first {
      if let call: Call = entry.call, call.stage != .sent,
        unsafe table.calls.pointee.find(entry.id) != nil
      {
        return (entry.id, call)
      }
      peer.blockedCalls.entries.popFirst()
    }
    unsafe state.pointee.hasBlockedCalls = false
    return nil
  }

  /// A call's record has its number, and the time that is left.
  private func words(of call: Call, _ id: CallID) -> (UInt64, UInt64) {
    (id.rawValue, max(1, call.dueMs.saturatingMinus(nowMs)))
  }

  private func noteSent(_ call: Call) {
    (call.stage, call.bytes) = (.sent, [])
    peer.blockedCalls.lastNumber = unsafe state.pointee.out.find(stream).pointee.sequence &- 1
  }
}
