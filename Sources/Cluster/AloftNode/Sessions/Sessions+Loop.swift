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
/// One thread's writes take effect in order. Each callback is called once, on the same loop,
/// possibly before the call returns. A thread that is no loop is answered before the call returns,
/// or on the node's loop.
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
    let id: SessionID? = isLocal ? node.relay.newLocalID() : node.relay.newID()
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

  /// Reads the state, which is valid until the closure returns, and its version.
  ///
  /// When this node serves the session, and that is attached or has been read before, the closure
  /// is called before the call returns. That holds for states of up to 64 KiB; those above 1 KiB
  /// take one allocation. It also holds for the copy that an owner lends to a node that is
  /// attached, or keeps reading. Other reads, and all of `local` sessions, are answered later.
  public func read(
    _ id: SessionID, principal: Principal = .anyone,
    _ answer: @escaping (_ state: RawSpan, _ version: UInt64, _ failure: SessionFailure?) -> Void
  ) {
    let isRead: Bool = node.relay.readNow(id, principal, .linearizable) {
      unsafe answer($0.bytes.bytes, $0.version, nil)
    }
    if !isRead { readByRequest(id, principal, answer) }
  }

  @inline(never)
  private func readByRequest(
    _ id: SessionID, _ principal: Principal,
    _ answer: @escaping (RawSpan, UInt64, SessionFailure?) -> Void
  ) {
    node.relay.read(id, principal, .linearizable, milliseconds: milliseconds, isForProgram: true) {
      outcome, view in
      if let view { return unsafe answer(view.bytes.bytes, view.version, nil) }
      answer(RawSpan(), 0, SessionFailure(outcome) ?? Self.ended)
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
    unsafe BulkRead.run(ids, principal, by: node.relay, milliseconds: milliseconds) {
      unsafe answer($0, $2.bytes, $1.version, SessionFailure($1))
    }
  }

  /// A session's ID as a text, as ``text(of:)`` makes it; nil before the node has joined.
  public func textNow(of id: SessionID) -> String? {
    node.relay.keys?.text(id)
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
    // By way of `read`, each request would allocate one more closure.
    let isRead: Bool = node.relay.readNow(id, principal, .linearizable) {
      unsafe answer(id, $0.bytes.bytes, $0.version, nil)
    }
    if !isRead { readByRequest(id, principal) { answer($2 == nil ? id : nil, $0, $1, $2) } }
  }

  /// Waits for the cluster's secret, without which no text can be read.
  @inline(never)
  private func findOnceJoined(_ text: String, _ principal: Principal, _ answer: @escaping Found) {
    node.relay.call(isForProgram: true) { sessions, call in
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
    attach(id, principal, isForProgram: true) { result in
      switch result {
      case .success(let attachment): answer(attachment, nil)
      case .failure(let failure): answer(nil, failure)
      }
    }
  }

  func attach(
    _ id: SessionID, _ principal: Principal, isForProgram: Bool,
    _ answer: @escaping (Result<SessionAttachment, SessionFailure>) -> Void
  ) {
    node.relay.call(isForProgram: isForProgram) { sessions, call in
      let key = Attachment.Key(id: id, principal: principal)
      sessions.attachments.attach(key, deadline: deadline()) { number, outcome, view in
        call.finish(
          view == nil ? outcome : SessionOutcome(.done, result: .attachment(number)), view)
      }
    } answer: { outcome, view in
      guard let view else { return answer(.failure(SessionFailure(outcome) ?? Self.ended)) }
      let attachment = SessionAttachment(
        session: session(id, principal: principal), contents: Session.Contents(view),
        number: outcome.result.attachment)
      answer(.success(attachment))
    }
  }

  static let ended = SessionFailure(.notAccepting, "the node has ended")
  static let outsideCluster = SessionFailure(
    .notAccepting, "the node has not joined its cluster, or has ended")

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
    let request = SessionRequest(
      id: id, principal: principal, expected: expected, operation: operation)
    node.relay.write(request, milliseconds: milliseconds, isForProgram: true) { outcome, _ in
      answer(outcome.version, SessionFailure(outcome))
    }
  }
}
