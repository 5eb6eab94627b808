internal import Aloft
internal import AloftClientCore
internal import AloftCluster
internal import AloftEngine
public import AloftSession
import Synchronization

/// The same requests with callbacks, for hot paths. They work on any loop.
///
/// ```swift
/// func received(_ connection: Connection, _ bytes: RawSpan) {
///   node.sessions.put(bytes, to: id) { version, failure in ... }
/// }
/// ```
/// All writes within one turn of the loop are one entry of the log. Each callback is called once,
/// on the same loop, possibly before the call returns. A thread that is no loop is answered before
/// the call returns, or on the node's loop.
extension Sessions {
  /// The session's version after a write, or why it failed.
  public typealias Written = (_ version: UInt64, _ failure: SessionFailure?) -> Void

  /// Creates a session and returns its ID. Returns nil when this node can't assign one yet; the
  /// callback isn't called then.
  @discardableResult
  public func create(
    _ state: RawSpan, principal: Principal = .anyone, options: SessionOptions = SessionOptions(),
    _ answer: @escaping Written
  ) -> SessionID? {
    let isLocal: Bool = options.durability == .local
    let id: SessionID? =
      if isHome { inner?.mint(isLocal: isLocal) } else {
        isLocal ? node.relay.newLocalID() : node.relay.newID()
      }
    guard let id else { return nil }
    let operation = SessionOperation.create(options, name: [], state: Self.array(state))
    write(id, principal, operation, expected: nil, answer)
    return id
  }

  /// Replaces the state, if the session has the version `expected`, when that is given.
  public func put(
    _ state: RawSpan, to id: SessionID, principal: Principal = .anyone, expected: UInt64? = nil,
    _ answer: @escaping Written
  ) {
    write(id, principal, .put(Self.array(state)), expected: expected, answer)
  }

  /// Appends to the state.
  public func append(
    _ bytes: RawSpan, to id: SessionID, principal: Principal = .anyone,
    _ answer: @escaping Written
  ) {
    write(id, principal, .append(Self.array(bytes)), expected: nil, answer)
  }

  /// Ends the session.
  public func close(
    _ id: SessionID, principal: Principal = .anyone, _ answer: @escaping Written
  ) {
    write(id, principal, .close, expected: nil, answer)
  }

  /// Reads the state, which is valid until the closure returns, and its version. When this node
  /// serves the session, the closure is called before the call returns, and nothing is allocated.
  /// Off the node's loop that holds once the session is attached or has been read, for states of
  /// up to 64 KiB; those above 1 KiB take one allocation. The same holds on any loop for the copy
  /// that an owner lends to a node that is attached, or keeps reading.
  public func read(
    _ id: SessionID, principal: Principal = .anyone,
    _ answer: @escaping (_ state: RawSpan, _ version: UInt64, _ failure: SessionFailure?) -> Void
  ) {
    guard isHome else { return readFromAfar(id, principal, answer) }
    guard let inner else { return Self.fail(Self.ended, answer) }
    let isHere = unsafe inner.reader.read(id, principal) { outcome, state in
      unsafe answer(state.bytes, outcome.version, SessionFailure(outcome))
    }
    if isHere { return }
    inner.query(.read, id, principal, deadline: deadline()) { outcome, view in
      if let view { return unsafe answer(view.bytes.bytes, view.version, nil) }
      Self.fail(SessionFailure(outcome) ?? Self.ended, answer)
    }
  }

  /// Reads many sessions; the closure also gets the index of each. For more sessions than the
  /// processor's caches hold, this costs a fraction of as many single reads.
  public func read(
    _ ids: [SessionID], principal: Principal = .anyone,
    _ answer:
      @escaping (
        _ place: Int, _ state: RawSpan, _ version: UInt64, _ failure: SessionFailure?
      ) -> Void
  ) {
    guard isHome, let inner else {
      for place in ids.indices {
        read(ids[place], principal: principal) { answer(place, $0, $1, $2) }
      }
      return
    }
    unsafe inner.reader.read(ids, principal) { place, outcome, state in
      unsafe answer(place, state.bytes, outcome.version, SessionFailure(outcome))
    } elsewhere: { place in
      read(ids[place], principal: principal) { answer(place, $0, $1, $2) }
    }
  }

  /// A session's ID as a text, as ``text(of:)`` makes it; nil before the node has joined.
  public func textNow(of id: SessionID) -> String? {
    (isHome ? inner?.keys : node.relay.keys)?.text(id)
  }

  /// The ID that has this text, without a request; nil if this cluster never made the text. Use it
  /// to write without reading first.
  /// - Throws: `notAccepting` before the node has joined, and after its end.
  public func idNow(of text: String) throws(SessionFailure) -> SessionID? {
    guard let keys: SessionKeys = node.relay.keys else { throw Self.outsideCluster }
    return keys.id(text: text)
  }

  /// A session's ID, its version, and its state, which is valid until the closure returns. The ID
  /// is nil if, and only if, there is a failure.
  public typealias Found = (
    _ id: SessionID?, _ state: RawSpan, _ version: UInt64, _ failure: SessionFailure?
  ) -> Void

  /// Finds the session whose ID has this text, such as a cookie, by one linearizable read. This
  /// counts as use.
  ///
  /// Where ``find(_:principal:)`` returns nil, the failure is `unknown` or `closed`. It is
  /// `forbidden` if the session belongs to another principal.
  public func find(_ text: String, principal: Principal = .anyone, _ answer: @escaping Found) {
    guard let keys: SessionKeys = node.relay.keys else {
      return findOnceJoined(text, principal, answer)
    }
    guard let id: SessionID = keys.id(text: text) else {
      return answer(nil, RawSpan(), 0, SessionFailure(SessionOutcome(.unknown)))
    }
    guard isHome, let inner else {
      return read(id, principal: principal) { answer($2 == nil ? id : nil, $0, $1, $2) }
    }
    // By way of `read`, each request would allocate one more closure.
    let isHere: Bool = unsafe inner.reader.read(id, principal) { outcome, state in
      let failure: SessionFailure? = SessionFailure(outcome)
      unsafe answer(failure == nil ? id : nil, state.bytes, outcome.version, failure)
    }
    if isHere { return }
    inner.query(.read, id, principal, deadline: deadline()) { outcome, view in
      if let view { return unsafe answer(id, view.bytes.bytes, view.version, nil) }
      answer(nil, RawSpan(), 0, SessionFailure(outcome) ?? Self.ended)
    }
  }

  /// Waits for the cluster's secret, without which no text can be read.
  @inline(never)
  private func findOnceJoined(_ text: String, _ principal: Principal, _ answer: @escaping Found) {
    node.relay.call { sessions, call in
      sessions.whenReady(within: milliseconds) { _ in
        node.relay.keys
      } answer: { _ in
        call.finish(SessionOutcome(.done))
      }
    } answer: { _, _ in
      guard node.relay.keys != nil else { return answer(nil, RawSpan(), 0, Self.outsideCluster) }
      find(text, principal: principal, answer)
    }
  }

  /// Attaches to the session with that text, and reads it, with one request to the node that serves
  /// it: for a client that reconnects.
  public func attach(
    _ text: String, principal: Principal = .anyone,
    _ answer: @escaping (_ attachment: SessionAttachment?, _ failure: SessionFailure?) -> Void
  ) {
    guard let keys = node.relay.keys else { return answer(nil, Self.ended) }
    guard let id = keys.id(text: text) else {
      return answer(nil, SessionFailure(SessionOutcome(.unknown)))
    }
    guard isHome else { return attachFromAfar(id, principal, answer) }
    attach(id, principal) { outcome, attachment in
      answer(attachment, attachment == nil ? SessionFailure(outcome) ?? Self.ended : nil)
    }
  }

  func attach(
    _ id: SessionID, _ principal: Principal,
    _ answer: @escaping (SessionOutcome, SessionAttachment?) -> Void
  ) {
    guard let inner else { return answer(SessionOutcome(.notAccepting), nil) }
    let key = Attachment.Key(id: id, principal: principal)
    inner.attachments.attach(key, deadline: deadline()) { number, outcome, view in
      let session = session(id, principal: principal)
      answer(
        outcome,
        view.map {
          SessionAttachment(session: session, contents: Session.Contents($0), number: number)
        })
    }
  }

  static func fail(
    _ failure: SessionFailure, _ answer: (RawSpan, UInt64, SessionFailure?) -> Void
  ) {
    unsafe answer(UnsafeRawBufferPointer(start: nil, count: 0).bytes, 0, failure)
  }

  static let ended = SessionFailure(.notAccepting, "the node has ended")
  static let outsideCluster = SessionFailure(
    .notAccepting, "the node has not joined its cluster, or has ended")

  private var isHome: Bool { node.eventLoop.isCurrent }
  private var inner: ClusterSessions? { node.sessionsHere }

  func deadline() -> UInt64 {
    ClusterNode.monotonicNow() + patience.limitMilliseconds * 1_000_000
  }

  static func array(_ span: RawSpan) -> [UInt8] {
    unsafe span.withUnsafeBytes { unsafe Array($0) }
  }

  func write(
    _ id: SessionID, _ principal: Principal,
    _ operation: SessionOperation, expected: UInt64?, _ answer: @escaping Written
  ) {
    guard isHome else { return writeFromAfar(id, principal, operation, expected: expected, answer) }
    guard let inner else { return answer(0, Self.ended) }
    let request = SessionRequest(
      id: id, principal: principal, expected: expected, operation: operation)
    inner.writeInOrder(request, deadline: deadline()) { outcome in
      answer(outcome.version, SessionFailure(outcome))
    }
  }
}
