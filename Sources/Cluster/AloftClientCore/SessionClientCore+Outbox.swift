import AloftEngine
import AloftMembership
import AloftSession

/// The sessions to which a client is attached. They are attached again on each new connection,
/// where their events continue.
extension SessionClientCore {
  /// The time-out of one attempt to resume a subscription.
  private static let resumeMs: UInt32 = 10_000

  package func unsubscribe(_ subscription: ClientSubscription) {
    guard !subscription.isOver else { return }
    subscription.isOver = true
    subscriptions[subscription.number] = nil
    if let request = requests[subscription.number], !request.isSent {
      // The node hasn't received the request yet, and won't.
      unsafe finish(
        request, SessionOutcome(.notAccepting), UnsafeRawBufferPointer(start: nil, count: 0))
    } else {
      sendUnsubscribe(subscription.number)
    }
  }

  private func sendUnsubscribe(_ number: UInt32) {
    guard let connection, connection.isUp else { return }
    var frame = ByteWriter(.unsubscribe)
    frame.put(number)
    connection.send(frame.finish())
  }

  /// Attaches on a new connection.
  func attach(_ subscription: ClientSubscription) {
    guard !subscription.isAttached, !subscription.isOver else { return }
    attach(subscription, deadline(Self.resumeMs)) { _, _ in }
  }

  func attach(
    _ subscription: ClientSubscription, _ deadline: UInt64, _ answer: @escaping Viewed
  ) {
    guard let text = Self.text(subscription.session) else {
      subscription.isOver = true
      return answer(SessionOutcome(.unknown), nil)
    }
    let body = ByteWriter.array(capacity: text.count + 9) { writer in
      writer.put(raw: text)
      writer.put(subscription.next)
      if !subscription.countsAsUse { writer.put(ClientSubscription.passive) }
    }
    let isFirst = subscription.number == 0
    subscriptions[subscription.number] = nil
    subscription.isAttached = true
    subscription.number = unsafe ask(
      .subscribe, body, as: subscription.principal, deadline: deadline, session: nil
    ) { [weak self] outcome, rest in
      guard let self else { return answer(outcome, nil) }
      attached(subscription, outcome, isFirst: isFirst)
      // The session's creation and the offer of last events aren't for the caller.
      let plain = SessionOutcome(outcome.code, version: outcome.version)
      let hasReason: Bool = outcome.code.isOfNode || outcome.reason == .notCovered
      unsafe Self.view(hasReason ? outcome : plain, rest) { outcome, view in
        if let view { self.begin(subscription, at: view.firstEvent, isFirst: isFirst) }
        answer(outcome, view)
      }
    }
    if !subscription.isOver { subscriptions[subscription.number] = subscription }
  }

  private func attached(
    _ subscription: ClientSubscription, _ outcome: SessionOutcome, isFirst: Bool
  ) {
    if subscription.isOver { return }
    // The node may still attach it, although the caller doesn't wait any more.
    if outcome.code == .uncertain { sendUnsubscribe(subscription.number) }
    switch outcome.code {
    case .done where isFirst: subscription.version = outcome.version
    // A later creation means that the name was taken again.
    case .done where outcome.result.creation > subscription.version:
      sendUnsubscribe(subscription.number)
      fetchLastEvents(subscription)
    // Its end is known, although this owner has nothing of the earlier session.
    case .done where subscription.isEnding:
      sendUnsubscribe(subscription.number)
      over(subscription, .closed)
    case .done: break
    // The caller is notified of the first attempt's failure; later ones are repeated.
    case _ where isFirst: over(subscription, outcome.code, tells: false)
    case .closed, .forbidden: fetchLastEvents(subscription)
    case .unknown: over(subscription, .unknown)
    default: attachLater(subscription)
    }
  }

  /// The node sends no event before that number, because they are acknowledged.
  private func begin(_ subscription: ClientSubscription, at first: UInt64, isFirst: Bool) {
    guard subscription.next < first, !subscription.isOver, !subscription.isEnding else { return }
    if isFirst {
      subscription.next = first
    } else {
      sendUnsubscribe(subscription.number)
      over(subscription, .overtaken)
    }
  }

  private func attachLater(_ subscription: ClientSubscription) {
    subscription.isAttached = false
    _ = loop.timers.start(afterMilliseconds: UInt64(options.backoffMaxMs)) { [weak self] in
      guard let self, !isOver, connection?.isUp == true else { return }
      attach(subscription)
    }
  }

  /// The session has ended while the client was between two nodes.
  private func fetchLastEvents(_ subscription: ClientSubscription) {
    subscription.isEnding = true
    query(
      subscription.session, .follow, subscription.next,
      UInt32(truncatingIfNeeded: subscription.version),
      UInt32(truncatingIfNeeded: subscription.version >> 32), as: subscription.principal,
      milliseconds: Self.resumeMs
    ) { [weak self] outcome, view in
      guard let self, !subscription.isOver else { return }
      if outcome.code.isInconclusive { return attachLater(subscription) }
      guard case .found(let batch) = SessionWire.reading(outcome, view),
        batch.session.phase == .closed
      else { return over(subscription, outcome.code == .unknown ? .unknown : .closed) }
      for (number, event) in zip(batch.events.first..., batch.events.events) {
        tell(subscription, number, event)
      }
      if batch.hasMore { fetchLastEvents(subscription) } else { over(subscription, .closed) }
    }
  }

  func over(_ subscription: ClientSubscription, _ code: SessionCode, tells: Bool = true) {
    guard !subscription.isOver else { return }
    subscription.isOver = true
    subscriptions[subscription.number] = nil
    if tells { subscription.ended(code) }
  }

  /// The subscription for a node's events or end. If it is ending, or has given up waiting for the
  /// node's answer, these frames may be about the next session of its name.
  func receiver(_ number: UInt32) -> ClientSubscription? {
    subscriptions[number].flatMap { $0.isAttached && !$0.isEnding ? $0 : nil }
  }

  func events(_ number: UInt32, _ reader: inout ByteReader) -> Bool {
    guard let first: UInt64 = try? reader.number() else { return false }
    guard reader.remaining > 0 else {
      if let subscription = subscriptions[number] { noteEpoch(first, of: subscription) }
      return true
    }
    guard let subscription = receiver(number) else { return true }
    var at = first
    while reader.remaining > 0 {
      guard let length: UInt32 = try? reader.number(), let event = try? reader.array(Int(length))
      else {
        return false
      }
      tell(subscription, at, event)
      at += 1
    }
    return true
  }

  /// A store that has lost commits has another epoch, and gives the numbers of lost events out
  /// again.
  private func noteEpoch(_ epoch: UInt64, of subscription: ClientSubscription) {
    guard exchange(&subscription.epoch, with: epoch) ?? epoch != epoch else { return }
    sendUnsubscribe(subscription.number)
    over(subscription, .badNumber)
  }

  /// Events that were reported on an earlier connection are skipped.
  private func tell(_ subscription: ClientSubscription, _ number: UInt64, _ event: [UInt8]) {
    guard number >= subscription.next, !subscription.isOver else { return }
    subscription.next = number + 1
    statistics.events += 1
    subscription.told(number, event)
  }
}
