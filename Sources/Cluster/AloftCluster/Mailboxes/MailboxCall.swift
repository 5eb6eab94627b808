import AloftAtomics
import AloftEngine
import AloftLinks
import AloftMembership
import AloftQueue

/// A call to a mailbox of another node, as that node gets it. It is a link's call on the stream of
/// messages, so it keeps its place among them.
///
///     [ mailbox 8 ] [ tag 8 ] [ priority 1 ] [ message ]
final class MailboxCall {
  /// The code of a refusal that carries an error.
  private static var errorCode: UInt8 { 2 }

  let mailbox: MailboxID
  let pending: PendingCall
  private let priority: UInt8
  private let payload: MessageBlock
  private let call: IncomingCall
  private let onEnd: () -> Void

  // MARK: At the caller

  static func send(
    _ block: MessageBlock, within limitMs: UInt64, to peer: LinkPeer, by links: LinkTable,
    _ answer: @escaping (CallOutcome) -> Void
  ) -> CallStart {
    var writer = ByteWriter(capacity: 17 + block.byteCount)
    writer.put(unsafe MailboxID(block.header.pointee.target, node: 0).rawValue)
    writer.put(unsafe block.header.pointee.tag)
    writer.put(unsafe block.header.pointee.priority)
    unsafe writer.put(raw: block.contents)
    return unsafe writer.withBytes { bytes in
      unsafe links.call(
        to: peer, stream: NodeStream.messages, kind: NodeKind.mailboxCall, bytes,
        timeout: UInt32(clamping: limitMs), answer)
    }
  }

  static func complete(_ ticket: CallTicket, _ outcome: CallOutcome) {
    switch outcome {
    case .reply(let bytes):
      var reader = unsafe ByteReader(bytes)
      let tag: UInt64 = (try? reader.long()) ?? 0
      let reply: MessageBlock = unsafe MessageMemory.newMessage(copying: reader.rest())
      unsafe reply.header.pointee.tag = tag
      if !ticket.reply(reply) { MessageBlock.release(reply) }
    case .failed(errorCode, let bytes):
      var reader = unsafe ByteReader(bytes)
      let code: AloftError.Code = (try? .init(value: reader.byte())) ?? .refused
      let errno: Int32 = (try? reader.number()) ?? 0
      let text = unsafe String(decoding: reader.rest(), as: UTF8.self)
      ticket.refuse(AloftError(code, errno: errno, text))
    case .failed:
      ticket.refuse(
        AloftError(.notCallable, "the mailbox's node takes no calls to mailboxes: upgrade it"))
    case .timedOut:
      ticket.refuse(AloftError(.timedOut, "there was no reply within \(ticket.limitMs) ms"))
    case .linkDown:
      ticket.refuse(
        AloftError(.closed, "the link to the mailbox's node has ended: it may have got the call"))
    }
  }

  // MARK: At the mailbox's node

  init(_ bytes: UnsafeRawBufferPointer, of given: IncomingCall, onEnd: @escaping () -> Void)
    throws(MalformedBytes)
  {
    var reader = unsafe ByteReader(bytes)
    let id = MailboxID(rawValue: try reader.long())
    let tag: UInt64 = try reader.long()
    priority = try reader.byte() & 3
    mailbox = MailboxID(id, node: 0)
    payload = unsafe MessageMemory.newMessage(copying: reader.rest())
    pending = PendingCall(withinMilliseconds: UInt64(given.timeout))
    self.onEnd = onEnd
    // The answer takes the stream of answers, where it can't be held up by messages.
    call = IncomingCall(
      peer: given.peer, link: given.link, number: given.number, stream: NodeStream.calls,
      kind: given.kind, timeout: given.timeout)
    unsafe payload.header.pointee.tag = tag
  }

  deinit { MessageBlock.release(payload) }

  var byteCount: Int { payload.byteCount }

  /// Calls the mailbox, and answers the peer with the outcome.
  func start(by links: LinkTable) {
    MessageBlock.retain(payload)
    do {
      try CallRequest.start(pending, payload, to: mailbox, priority: priority) { [call, onEnd] in
        if links.loop.isCurrent { onEnd() }
        Self.answer(call, $0, by: links)
      }
    } catch {
      MessageBlock.release(payload)
      onEnd()
      Self.answer(call, .failure(error), by: links)
    }
  }

  private static func answer(
    _ call: IncomingCall, _ outcome: PendingCall.Outcome, by links: LinkTable
  ) {
    defer { if case .success(let reply) = outcome { MessageBlock.release(reply) } }
    guard links.loop.isCurrent, links.loop.isRunning else { return }
    var writer = ByteWriter()
    switch outcome {
    case .success(let reply):
      writer.put(unsafe reply.header.pointee.tag)
      unsafe writer.put(raw: reply.contents)
      let result: LinkSendResult = unsafe writer.withBytes { unsafe links.reply(to: call, $0) }
      guard result == .tooLarge else { return }
      let text: String = "a reply of \(reply.byteCount) bytes is too large for another node"
      answer(call, .failure(AloftError(.messageTooLarge, text)), by: links)
    case .failure(let thrown):
      let error: AloftError = thrown as? AloftError ?? AloftError(.refused, "\(thrown)")
      writer.put(error.code.value)
      writer.put(error.errno)
      writer.put(raw: Array(error.message.utf8.prefix(4_096)))
      _ = unsafe writer.withBytes { unsafe links.fail(call, code: errorCode, $0) }
    }
  }
}

extension MessageBlock {
  var contents: UnsafeRawBufferPointer {
    unsafe UnsafeRawBufferPointer(start: header.pointee.bytes, count: byteCount)
  }
}
