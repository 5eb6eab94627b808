import AloftAtomics
import AloftEngine

/// What the program has sent to a peer, and how much of it the peer is known to have.
///
/// The proof is a *receipt*: the answer to a call on `receiptsStream`. A link is one ordered
/// connection, so the peer has handled every record before that call. Used on the table's loop
/// only.
@safe
package struct LinkAccount {
  /// What happens to the program's new messages and calls for a peer.
  package enum Admission: UInt8, Comparable, Sendable {
    case open
    /// Acknowledged messages are kept for the peer's next process, and the rest is refused.
    case parking
    case closed

    package static func < (one: Self, two: Self) -> Bool { one.rawValue < two.rawValue }
  }

  /// Numbers of the program's records since both sides began to count.
  package struct Tally: Equatable {
    /// Those that are sent at most once.
    package var messages: UInt64 = 0
    /// Calls and answers.
    package var calls: UInt64 = 0
    var acknowledged: UInt64 = 0
    /// The peer's messages that this side has acknowledged.
    var acknowledgements: UInt64 = 0

    fileprivate func covers(_ other: Tally) -> Bool {
      messages >= other.messages && calls >= other.calls && acknowledged >= other.acknowledged
        && acknowledgements >= other.acknowledgements
    }
  }

  /// The part that a peer stores.
  struct Receipts {
    fileprivate var confirmed = Tally()
    /// What the receipt that is under way will confirm.
    fileprivate var requested: Tally?
    /// The number of records in both directions, and when it was last seen to change.
    fileprivate var records: UInt64 = 0
    fileprivate var changedAt: UInt64?
  }

  /// The number of a request for a receipt, which no other call has.
  static let receiptNumber: UInt64 = 0
  /// A kind of call that no handler takes.
  private static let receiptKind: UInt8 = 255
  private static let quietNs: UInt64 = 1_000_000_000

  private let table: LinkTable
  private let peer: LinkPeer

  package init(of peer: LinkPeer, in table: LinkTable) {
    self.table = table
    self.peer = peer
  }

  private var state: UnsafeMutablePointer<PeerState> { unsafe peer.state }

  // MARK: Closing

  package var admission: Admission { unsafe state.pointee.admission }

  /// One of the two processes is about to end.
  package func restrict(to admission: Admission) {
    unsafe set(max(self.admission, admission), refusesInput: state.pointee.refusesInput)
  }

  /// From now on the peer's calls are refused, and its messages aren't acknowledged.
  package func refuseInput() { set(admission, refusesInput: true) }

  /// Undoes both, because it stays after all.
  package func reopen() { set(.open, refusesInput: false) }

  private func set(_ admission: Admission, refusesInput: Bool) {
    guard unsafe (self.admission, state.pointee.refusesInput) != (admission, refusesInput) else {
      return
    }
    unsafe (state.pointee.admission, state.pointee.refusesInput) = (admission, refusesInput)
    table.proxy?.admissionChanged(of: peer)
  }

  // MARK: Counts

  /// All that the link has accepted.
  package var accepted: Tally { tally { $0.sequence } }

  /// Without the records that still wait for credit or room.
  private var sent: Tally {
    tally { stream in
      Waiting(address: stream.next).map(stream.number(of:)) ?? stream.sequence
    }
  }

  package func hasConfirmed(_ tally: Tally) -> Bool { peer.receipts.confirmed.covers(tally) }

  /// Whether records of this stream wait for credit or room.
  package func hasBacklog(on stream: UInt16) -> Bool {
    unsafe state.pointee.out.find(stream).pointee.next != 0
  }

  package var hasUnacknowledged: Bool {
    var isFound: Bool = false
    unsafe forEach(in: state.pointee.out, LinkStream.acknowledged) {
      if unsafe !$0.pointee.isClear { isFound = true }
    }
    return isFound
  }

  /// The program has exchanged nothing with the peer for a second, and nothing is in doubt.
  package var isQuiet: Bool {
    let tally: Tally = accepted
    observe(tally)
    let sinceNs: UInt64 = peer.receipts.changedAt.map(table.loop.turnTime.saturatingMinus) ?? .max
    return sinceNs >= Self.quietNs && hasConfirmed(tally) && !hasUnacknowledged
  }

  /// Takes the records that are sent at most once and have no receipt out of the account, and
  /// returns their numbers.
  @discardableResult
  package func writeOff() -> Tally {
    let tally: Tally = accepted
    let confirmed: Tally = peer.receipts.confirmed
    peer.receipts.requested = nil
    peer.receipts.confirmed.messages = tally.messages
    peer.receipts.confirmed.calls = tally.calls
    return Tally(
      messages: tally.messages.saturatingMinus(confirmed.messages),
      calls: tally.calls.saturatingMinus(confirmed.calls))
  }

  private func tally(_ position: (OutStream) -> UInt64) -> Tally {
    let first: UInt64 = table.options.firstNumber
    var tally = Tally()
    unsafe forEach(in: state.pointee.out) {
      tally.messages &+= unsafe position($0.pointee) &- first
    }
    unsafe forEach(in: state.pointee.out, LinkStream.acknowledged) {
      tally.acknowledged &+= unsafe position($0.pointee) &- first
    }
    unsafe forEach(in: state.pointee.inward, LinkStream.acknowledged) {
      tally.acknowledgements &+= unsafe $0.pointee.acknowledgement &- first
    }
    if let calls: UInt16 = table.options.answersStream {
      tally.calls = unsafe position(state.pointee.out.find(calls).pointee) &- first
    }
    return tally
  }

  private func forEach<Stream>(
    in pages: borrowing StreamPages<Stream>, _ flag: UInt16 = 0,
    _ body: (UnsafeMutablePointer<Stream>) -> Void
  ) {
    for range in table.options.messageStreams {
      unsafe pages.forEach(in: (range.lowerBound | flag)...(range.upperBound | flag), body)
    }
  }

  private func observe(_ tally: Tally) {
    var records: UInt64 = tally.messages &+ tally.calls &+ tally.acknowledged
    records &+= tally.acknowledgements
    let first: UInt64 = table.options.firstNumber
    unsafe forEach(in: state.pointee.inward) { records &+= unsafe $0.pointee.expected &- first }
    guard records != peer.receipts.records else { return }
    peer.receipts.records = records
    peer.receipts.changedAt = table.loop.turnTime
  }

  // MARK: Receipts

  /// Nothing of the previous link can be confirmed any more.
  func linkBegins() {
    peer.receipts.confirmed = Tally()
    writeOff()
  }

  /// Asks for a receipt, unless one is under way or would confirm nothing new.
  package func requestReceipt() {
    guard let stream: UInt16 = table.options.receiptsStream, peer.isUp, !peer.isForeign,
      peer.receipts.requested == nil
    else { return }
    let tally: Tally = sent
    observe(tally)
    if hasConfirmed(tally) { return }
    // The acknowledgements have to be ahead of the request.
    unsafe table.sendDue(state)
    request(tally, on: stream, padding: [])
  }

  var awaitsReceipt: Bool { peer.receipts.requested != nil }

  /// Asks for a receipt that confirms nothing new, unless one is under way.
  func requestEmptyReceipt(paddingBytes: Int) {
    guard let stream: UInt16 = table.options.receiptsStream, !awaitsReceipt else { return }
    request(peer.receipts.confirmed, on: stream, padding: Array(repeating: 0, count: paddingBytes))
  }

  private func request(_ tally: Tally, on stream: UInt16, padding: [UInt8]) {
    let result: LinkSendResult = unsafe padding.withUnsafeBytes {
      unsafe table.put(state, .call, stream, Self.receiptKind, (Self.receiptNumber, 0), $0)
    }
    if result == .accepted { peer.receipts.requested = tally }
  }

  func receiptArrived() {
    if let tally: Tally = peer.receipts.requested.take() { peer.receipts.confirmed = tally }
    LinkWatchdog(of: peer, in: table)?.receiptArrived()
  }
}
