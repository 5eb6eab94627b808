import AloftAtomics
import AloftC
import AloftClientCore
import AloftCluster
import AloftEngine
import AloftSession
import CAloft
import Synchronization

/// What an `aloft_sessions` points to.
@safe
final class SessionsHandle: OpaqueObject, @unchecked Sendable {
  // @unchecked: what may change is touched on the loop alone.
  enum Way {
    case node(ClusterHandle, principal: [UInt8])
    /// The handle without a principal's name owns the connection.
    case client(ClientAccess)
  }

  let loop: EventLoop
  /// For each request.
  let milliseconds: UInt32
  let way: Way
  /// Set before the application has the pointer.
  var fence: OwnerFence?
  private var found: (any SessionAccess<String>)?
  private var isOver = false
  /// Requests that wait for their answers.
  private var waiting: [ObjectIdentifier: SessionPromise] = [:]
  /// By the number that the application has.
  private var attachments = HeldAttachments()
  /// Those of the last attachments, by the addresses of the application's two functions.
  private var callbacks: [SIMD2<UInt>: EventCallbacks] = [:]
  private let attachmentsNamed = Atomic<UInt64>(0)

  init(_ way: Way, _ loop: EventLoop, milliseconds: UInt32) {
    self.way = way
    self.loop = loop
    self.milliseconds = milliseconds
  }

  static var parameter: StaticString { "sessions" }

  /// Has `body` ask on the loop. If this throws, the promise is withdrawn.
  func begin(
    _ promise: SessionPromise,
    _ body: @escaping @Sendable (SessionsHandle, any SessionAccess<String>, SessionPromise) -> Void
  ) throws {
    try promise.begin { promise in
      try loop.execute { [self] in run(promise) { body(self, $0, promise) } }
    }
  }

  // MARK: On the loop

  private var access: (any SessionAccess<String>)? {
    if isOver { return nil }
    if let found { return found }
    switch way {
    case .client(let client): found = client
    case .node(_, let principal): found = access(as: principal)
    }
    return found
  }

  /// Access as any principal. Nil for a client, and after the node's end.
  func access(as principal: [UInt8]) -> (any SessionAccess<String>)? {
    guard case .node(let handle, _) = way else { return nil }
    if loop === handle.loop, handle.node == nil { return nil }
    return RelayedSessionAccess(handle.relay, on: loop, principal: principal, fence: fence)
  }

  /// Has `body` ask, and complete the promise by what comes of it.
  func run(_ promise: SessionPromise, _ body: (any SessionAccess<String>) -> Void) {
    guard let access else { return promise.complete(.failure(.stopped)) }
    waiting[ObjectIdentifier(promise)] = promise
    body(access)
  }

  func complete(
    _ promise: SessionPromise, _ outcome: SessionOutcome, id: String, _ view: SessionView? = nil
  ) {
    waiting[ObjectIdentifier(promise)] = nil
    promise.complete(.success(SessionReply(outcome: outcome, id: id, view: view)))
  }

  /// False once the promise is completed, as by the handle's end.
  func isWaiting(_ promise: SessionPromise) -> Bool { waiting[ObjectIdentifier(promise)] != nil }

  func nameAttachment() -> UInt64 { attachmentsNamed.add(1, ordering: .relaxed).newValue }

  /// Runs `attach`, which may be answered at once, and even be over before it returns what to keep.
  func keep(as number: UInt64, of access: any SessionAccess<String>, _ attach: () -> AnyObject?) {
    attachments.replace(number, by: self)
    let made: AnyObject? = attach()
    let isWanted: Bool = attachments.replace(number, by: nil) != nil && !isOver
    if isWanted { attachments.replace(number, by: made) } else { made.map(access.detach) }
  }

  func forget(_ number: UInt64) { attachments.replace(number, by: nil) }

  func detach(_ number: UInt64) {
    if let attachment = attachments.replace(number, by: nil) { access?.detach(attachment) }
  }

  /// What calls these functions, with the context of each attachment's tag.
  func shared(_ functions: aloft_attachment_callbacks) -> EventCallbacks {
    let key = unsafe SIMD2(
      unsafeBitCast(functions.on_event, to: UInt.self),
      unsafeBitCast(functions.on_ended, to: UInt.self))
    if let known: EventCallbacks = callbacks[key] { return known }
    // A binding of another language may make new functions for each attachment.
    if callbacks.count >= 64 { callbacks = [:] }
    let made = EventCallbacks { [weak self] tag, number, bytes in
      guard self?.isAttached(tag.number) == true else { return }
      unsafe bytes.withUnsafeBytes {
        unsafe functions.on_event?(number, $0.baseAddress, $0.count, .init(bitPattern: tag.context))
      }
    } ended: { [weak self] tag, code in
      guard let self, isAttached(tag.number) else { return }
      forget(tag.number)
      let failure = AloftError(SessionOutcome(code)) ?? .stopped
      unsafe functions.on_ended?(Int32(failure.report()), .init(bitPattern: tag.context))
    }
    let shared: EventCallbacks = (access as? RelayedSessionAccess)?.relaying(made) ?? made
    callbacks[key] = shared
    return shared
  }

  /// An event may be on its way from the home loop when its attachment ends.
  private func isAttached(_ number: UInt64) -> Bool { !isOver && attachments.contains(number) }

  /// A node's are detached a part in each turn. A client's must be before it is closed.
  private func detachAll(from access: any SessionAccess<String>) {
    while case let some = attachments.takeSome(), !some.isEmpty {
      for attachment in some { access.detach(attachment) }
      guard case .node = way, !attachments.isEmpty else { continue }
      let timer: TimerID? = loop.timers.start(afterMilliseconds: 1) { self.detachAll(from: access) }
      if timer != nil { return }
    }
  }

  /// Nothing is told from here on.
  func end() {
    if isOver { return }
    if let access { detachAll(from: access) }
    if case .client(let client) = way, client.principal == nil { client.core.close() }
    isOver = true
    found = nil
    let left = waiting.values
    waiting = [:]
    for promise in left { promise.complete(.failure(.stopped)) }
  }

  func destroy() throws {
    if loop.isRunning {
      do {
        try loop.done { [self] _ in end() }
      } catch let error as AloftError where error.codeOfC == ALOFT_ESHUTDOWN {
        // Whoever waited was told so.
      }
    }
    unsafe try Self.takeBack(pointer)
  }
}

/// A session as C has it, for the time of the call.
func withResult(
  _ id: String, _ outcome: SessionOutcome, _ view: SessionView?,
  _ body: (UnsafePointer<aloft_session_result>) -> Void
) {
  var result = unsafe aloft_session_result()
  unsafe result.struct_size = MemoryLayout<aloft_session_result>.size
  unsafe result.version = outcome.version
  unsafe result.number = outcome.rawNumber
  if let view {
    unsafe result.version = view.version
    unsafe result.first_event = view.firstEvent
    unsafe result.next_event = view.nextEvent
    unsafe result.state = unsafe view.bytes.baseAddress
    unsafe result.length = unsafe view.bytes.count
    unsafe result.phase = UInt32(view.phase.rawValue)
  }
  unsafe id.withCString { text in
    unsafe result.id = id.isEmpty ? nil : unsafe text
    unsafe body(&result)
  }
}

/// Results that only C's functions have.
extension SessionResult {
  /// The answer to a function's question, such as whether it has created the session.
  static var yes: Self { Self(rawValue: 1) }
  static func count(_ count: Int) -> Self { Self(rawValue: UInt64(count)) }
}

extension AloftError {
  /// Nil for what was done.
  init?(_ outcome: SessionOutcome) {
    guard let sentence = outcome.sentence(durable: "ALOFT_DURABILITY_DURABLE") else { return nil }
    let code =
      switch outcome.code {
      case .done, .repeated: ALOFT_OK
      case .exists: outcome.reason == nil ? ALOFT_ENAMETAKEN : ALOFT_EEXIST
      case .unknown: ALOFT_ENOENT
      case .closed: ALOFT_ECLOSED
      case .conflict: ALOFT_ESTALE
      case .forbidden: ALOFT_EACCES
      case .tooLarge, .outboxFull, .principalFull, .storeFull, .attachmentsFull: ALOFT_ELIMIT
      case .notFields, .badTransition, .badNumber, .malformed: ALOFT_EINVAL
      case .weaker: ALOFT_EREFUSED
      case .busy: ALOFT_EFULL
      case .moved, .notReady, .notAccepting, .behind: ALOFT_ENODE
      case .uncertain: ALOFT_EUNDECIDED
      }
    self.init(code, sentence)
  }
}
