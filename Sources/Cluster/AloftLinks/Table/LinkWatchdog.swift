import AloftEngine

/// Replaces a link that has stalled, and finds out whether the next one is any better.
///
/// A *probe* is a request for a receipt that is larger than any packet. A link that replaces
/// another begins with one, so a path that loses large packets carries nothing. Its handshake and
/// heartbeats would otherwise pass for a recovery each time. Used on the table's loop only.
@safe
struct LinkWatchdog {
  /// What is known about the path to a peer.
  enum Standing {
    case sound
    /// A link has ended, and no later one has carried a probe yet.
    case unproven
    /// The same, after a link has stalled, or has ended while it was unproven.
    case impaired
  }

  /// More than a jumbo frame, and less than TCP's first window.
  private static let probeBytes: Int = 10_000

  private let table: LinkTable
  private let peer: LinkPeer

  /// Nil if the link isn't watched. A peer of another cluster answers no call.
  init?(of peer: LinkPeer, in table: LinkTable) {
    guard table.options.stallTimeout > 0, !peer.isForeign else { return nil }
    assert(table.options.receiptsStream != nil, "probes are requests for receipts")
    self.table = table
    self.peer = peer
  }

  private var account: LinkAccount { LinkAccount(of: peer, in: table) }

  /// Called before the link's first record.
  func linkBegins() { if peer.standing != .sound { probe() } }

  func linkEnded(_ reason: LinkEnd) {
    guard table.options.provesReplacements else { return }
    peer.standing = reason == .stalled || peer.standing != .sound ? .impaired : .unproven
  }

  func receiptArrived() {
    let wasImpaired: Bool = peer.isImpaired
    peer.standing = .sound
    if wasImpaired { unsafe table.client.recovered(peer) }
  }

  /// May end the link.
  func heartbeatArrived(_ header: RecordHeader) {
    guard let carrier = unsafe peer.state.pointee.carrier?.takeUnretainedValue() else { return }
    var progress: LinkProgress = peer.progress
    if header.kind == LinkProgress.Report.kind { progress.reported = .init(word: header.word) }
    progress.heartbeatArrived(
      gapNs: UInt64(table.heartbeatGapMax) * 1_000_000, now: table.loop.turnTime)
    peer.progress = progress
    if progress.stalledNs >= UInt64(table.options.stallTimeout) * 1_000_000 {
      table.end(carrier, .stalled)
    } else if progress.isProbeDue {
      probe()
    }
  }

  private func probe() {
    guard !account.awaitsReceipt else { return }
    account.requestEmptyReceipt(paddingBytes: Self.probeBytes)
    peer.progress.probed()
  }
}
