import AloftAtomics
import AloftEngine
import AloftLinks
import AloftQueue

/// The calls of mailboxes that are under way on one link, in both directions. A call that ends at
/// its caller is cancelled at the mailbox, which withdraws it if it still waits for room.
final class MailboxCalls {
  private struct Load {
    var count: Int = 0
    var bytes: Int = 0
  }

  private struct Outgoing {
    let id: CallID
    let ticket: CallTicket
    let mailbox: MailboxID
    let bytes: Int
  }

  /// One stuck mailbox must not take the links' 65,536 calls, or the memory of its node.
  private static var loadMax: Load { Load(count: 8_192, bytes: 64 << 20) }

  private let peer: LinkPeer
  private let links: LinkTable
  private var outgoing: [UInt64: Outgoing] = [:]
  private var lastNumber: UInt64 = 0
  private var loads: [MailboxID: Load] = [:]
  private var incoming: [UInt64: PendingCall] = [:]

  init(_ peer: LinkPeer, _ links: LinkTable) {
    self.peer = peer
    self.links = links
  }

  deinit { for call in incoming.values { call.cancel() } }

  // MARK: This node's calls

  /// Returns false if the link has no room.
  func send(_ block: MessageBlock, _ ticket: CallTicket) -> Bool {
    guard ticket.isAwaited else { return true }
    let mailbox: MailboxID = unsafe block.header.pointee.target
    let load: Load = loads[mailbox] ?? Load()
    lastNumber += 1
    var start: CallStart = .tooMany
    if load.count < Self.loadMax.count, load.bytes < Self.loadMax.bytes {
      start = MailboxCall.send(block, within: ticket.limitMs, to: peer, by: links) {
        [self, lastNumber] outcome in
        forget(lastNumber)
        MailboxCall.complete(ticket, outcome)
      }
    }
    switch start {
    case .started(let id):
      loads[mailbox] = Load(count: load.count + 1, bytes: load.bytes + block.byteCount)
      outgoing[lastNumber] =
        Outgoing(id: id, ticket: ticket, mailbox: mailbox, bytes: block.byteCount)
    case .wouldBlock: return false
    case .noLink: MailboxCall.complete(ticket, .linkDown)
    case .tooLarge:
      LimitLog.current.report("node message size", "a call to another node's mailbox was rejected")
      ticket.refuse(RemoteGateways.tooLarge(block.byteCount, for: mailbox))
    case .tooMany:
      LimitLog.current.report("remote calls", "a call to another node's mailbox was rejected")
      let text: String = "too many calls are under way, \(load.count) of them to this mailbox"
      ticket.refuse(AloftError(.inboxFull, "\(text) of another node: wait for their replies"))
    }
    return true
  }

  var needsEveryTick: Bool { !outgoing.isEmpty }

  func tick() {
    for (number, call) in outgoing.filter({ !$0.value.ticket.isAwaited }) {
      links.cancel(call.id)
      forget(number)
    }
  }

  private func forget(_ number: UInt64) {
    guard let call: Outgoing = outgoing.removeValue(forKey: number),
      let load: Load = loads.removeValue(forKey: call.mailbox), load.count > 1
    else { return }
    loads[call.mailbox] = Load(count: load.count - 1, bytes: load.bytes - call.bytes)
  }

  // MARK: The peer's calls

  /// Nil if it is malformed.
  func accept(_ given: IncomingCall, _ bytes: UnsafeRawBufferPointer) -> MailboxCall? {
    let call: MailboxCall? = try? unsafe MailboxCall(bytes, of: given) { [weak self] in
      self?.incoming[given.number] = nil
    }
    incoming[given.number] = call?.pending
    return call
  }

  func cancelled(_ given: IncomingCall) { incoming.removeValue(forKey: given.number)?.cancel() }
}
