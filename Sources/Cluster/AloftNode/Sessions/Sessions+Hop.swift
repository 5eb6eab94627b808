internal import AloftClientCore
internal import AloftCluster
internal import AloftSession

/// The calls with callbacks, when they are made on another thread than the node's.
extension Sessions {
  @inline(never)
  func writeFromAfar(
    _ id: SessionID, _ principal: Principal, _ operation: SessionOperation, expected: UInt64?,
    _ answer: @escaping Written
  ) {
    let request = SessionRequest(
      id: id, principal: principal, expected: expected, operation: operation)
    node.relay.write(request, milliseconds: milliseconds) { outcome, _ in
      answer(outcome.version, SessionFailure(outcome))
    }
  }

  @inline(never)
  func readFromAfar(
    _ id: SessionID, _ principal: Principal,
    _ answer: @escaping (RawSpan, UInt64, SessionFailure?) -> Void
  ) {
    let isRead: Bool = node.relay.readNow(id, principal, .linearizable) {
      unsafe answer($0.bytes.bytes, $0.version, nil)
    }
    if isRead { return }
    node.relay.read(id, principal, .linearizable, milliseconds: milliseconds) { outcome, view in
      if let view { return unsafe answer(view.bytes.bytes, view.version, nil) }
      Self.fail(SessionFailure(outcome) ?? Self.ended, answer)
    }
  }

  func attachFromAfar(
    _ id: SessionID, _ principal: Principal,
    _ answer: @escaping (SessionAttachment?, SessionFailure?) -> Void
  ) {
    node.relay.call { sessions, call in
      let key = Attachment.Key(id: id, principal: principal)
      sessions.attachments.attach(key, deadline: deadline()) { number, outcome, view in
        call.finish(
          view == nil ? outcome : SessionOutcome(.done, result: .attachment(number)), view)
      }
    } answer: { outcome, view in
      guard let view else { return answer(nil, SessionFailure(outcome) ?? Self.ended) }
      let attachment = SessionAttachment(
        session: session(id, principal: principal), contents: Session.Contents(view),
        number: outcome.result.attachment)
      answer(attachment, nil)
    }
  }
}
