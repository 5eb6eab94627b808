internal import AloftCluster
internal import AloftEngine
internal import AloftLinks
internal import AloftMembership
import Synchronization

/// A node's calls, in both directions. Used on the node's loop, unless a comment says otherwise.
///
/// The links identify a call by a word, the place of its closure here, so that a call needs no
/// memory besides the closure's own.
@safe
final class NodeCalls: CallTaker, @unchecked Sendable {
  // @unchecked: used on the node's loop only, except for `given`, which is locked.
  typealias Key = Node.IncomingCall.Key
  typealias Answer = (_ reply: RawSpan, _ error: NodeCallError?) -> Void

  // References are retained here, and used below without reference counting.
  private var node: NodeEndpoint?
  let loop: AloftEngine.EventLoop
  private let links: UnsafeMutablePointer<Unmanaged<LinkTable>?>
  private let handler: UnsafeMutablePointer<Handler?>
  private let given = Mutex(Given())
  /// The handlers for calls of distributed actors, and for cancelled ones.
  private let actors = Mutex<(called: Handler, cancelled: @Sendable (Key) -> Void)?>(nil)
  private let tools = Mutex<Handler?>(nil)
  /// What to do if an unanswered call is cancelled.
  private var cancellations: [Key: @Sendable () -> Void] = [:]
  private var places: UnsafeMutablePointer<Place>
  private var capacity: UInt32 = 64
  /// The number of places that were ever used, and the first free one of them.
  private var used: UInt32 = 0
  private var firstFree: UInt32 = 0
  /// The time limit of the last call: comparing it is cheaper than converting it again.
  private var limit = Duration.zero
  private var milliseconds: UInt32 = 1

  private struct Place {
    var answer: Answer?
    /// The place plus one; 0 means none.
    var nextFree: UInt32 = 0
  }

  /// A closure in a struct is passed unchanged; generic code would wrap a bare closure each time.
  private struct Handler: Sendable {
    let body: Node.CallHandler
  }

  /// The program's handlers.
  private struct Given: Sendable {
    var plain: Handler?
    /// The method that has set `plain`.
    var method: String?
    var traced: Handler?
  }

  init(on loop: AloftEngine.EventLoop) {
    self.loop = loop
    unsafe places = .allocate(capacity: 64)
    unsafe links = .allocate(capacity: 1)
    unsafe links.initialize(to: nil)
    unsafe handler = .allocate(capacity: 1)
    unsafe handler.initialize(to: nil)
    super.init(stream: NodeStream.calls)
  }

  deinit {
    unsafe links.deallocate()
    unsafe handler.deinitialize(count: 1)
    unsafe handler.deallocate()
    unsafe places.deinitialize(count: Int(used))
    unsafe places.deallocate()
  }

  /// The node has started, or stopped.
  func set(_ node: NodeEndpoint?) {
    self.node = node
    unsafe links.pointee = node.map { unsafe .passUnretained($0.links) }
  }

  @inline(__always)
  private static func isOnLoop(_ links: Unmanaged<LinkTable>) -> Bool {
    unsafe links._withUnsafeGuaranteedRef { $0.loop.isCurrent }
  }

  // Not a precondition, whose text is left out of a release build.
  @inline(never)
  private func calledOffLoop(_ name: StaticString, _ answer: Answer) {
    // The loop may end before the node has stopped, and its tasks then go on elsewhere.
    if loop.hasEnded { return Self.fail(.noLink, answer) }
    fatalError("\(name) was called off the node's event loop: use node.eventLoop.execute")
  }

  // MARK: To others

  @inline(__always)
  func call(_ number: Int, _ bytes: RawSpan, within limit: Duration, _ answer: @escaping Answer) {
    guard let links = unsafe links.pointee, let number = UInt8(exactly: number), number != 0
    else { return Self.fail(.noLink, answer) }
    guard unsafe Self.isOnLoop(links) else {
      return calledOffLoop("Node.call with a callback", answer)
    }
    if limit != self.limit, !setLimit(limit) { return Self.fail(.tooLarge, answer) }
    let word = place(answer)
    let milliseconds = milliseconds
    let start = unsafe bytes.withUnsafeBytes { bytes in
      unsafe links._withUnsafeGuaranteedRef { links in
        unsafe links.call(
          to: NodeID(rawValue: number), stream: NodeStream.calls, kind: 0, bytes,
          timeout: milliseconds, word: word)
      }
    }
    if case .started = start { return }
    refused(word, start)
  }

  /// Names a call for `cancel`.
  struct Ticket {
    fileprivate let call: CallID
    fileprivate let word: UInt32
  }

  /// The same for a call that may be cancelled, and that waits for the link's credit. `answer`
  /// isn't called for one that can't be made.
  func begin(
    _ number: Int, kind: UInt8, _ bytes: [UInt8], milliseconds: UInt32, _ answer: @escaping Answer
  ) -> Result<Ticket, NodeCallError> {
    guard let links = unsafe links.pointee, let number = UInt8(exactly: number), number != 0
    else { return .failure(.noLink) }
    let id = NodeID(rawValue: number)
    let word: UInt32 = place(answer)
    var start: CallStart = unsafe bytes.withUnsafeBytes { bytes in
      unsafe links._withUnsafeGuaranteedRef { links in
        if BlockedCalls.exist(for: id, in: links) { return .wouldBlock }
        return unsafe links.call(
          to: id, stream: NodeStream.calls, kind: kind, bytes, timeout: milliseconds, word: word)
      }
    }
    if case .wouldBlock = start {
      start = unsafe BlockedCalls.call(
        to: id, in: links.takeUnretainedValue(), kind: kind, bytes, timeout: milliseconds,
        answer: { [self] in ended(word, $0) }, unsent: { [self] in refused(word, $0) })
    }
    if case .started(let call) = start { return .success(Ticket(call: call, word: word)) }
    _ = take(word)
    return .failure(Self.refusal(start))
  }

  /// For a call whose `answer` hasn't been called. Returns false if that is still to come.
  func cancel(_ ticket: Ticket) -> Bool {
    guard let node else { return true }
    guard node.cancel(ticket.call) else { return false }
    _ = take(ticket.word)
    return true
  }

  /// Returns false for a time that a call can't carry.
  @inline(never)
  private func setLimit(_ limit: Duration) -> Bool {
    guard let milliseconds = limit.shortLimitMilliseconds else { return false }
    self.limit = limit
    self.milliseconds = milliseconds
    return true
  }

  @inline(never)
  private func refused(_ word: UInt32, _ start: CallStart) {
    Self.fail(Self.refusal(start), take(word))
  }

  private static func refusal(_ start: CallStart) -> NodeCallError {
    switch start {
    case .started: preconditionFailure("a call that has begun is taken for refused")
    case .wouldBlock, .tooMany: .busy
    case .noLink: .noLink
    case .tooLarge: .tooLarge
    }
  }

  @inline(__always)
  private func place(_ answer: @escaping Answer) -> UInt32 {
    if firstFree != 0 {
      let free = firstFree - 1
      firstFree = unsafe places[Int(free)].nextFree
      unsafe places[Int(free)].answer = answer
      return free
    }
    if used == capacity { grow() }
    unsafe (places + Int(used)).initialize(to: Place(answer: answer))
    used += 1
    return used - 1
  }

  private func grow() {
    let larger = UnsafeMutablePointer<Place>.allocate(capacity: Int(capacity) * 2)
    unsafe larger.moveInitialize(from: places, count: Int(used))
    unsafe places.deallocate()
    unsafe places = unsafe larger
    capacity *= 2
  }

  @inline(__always)
  private func take(_ word: UInt32) -> Answer {
    let place = unsafe places + Int(word)
    guard let answer = unsafe place.pointee.answer else {
      preconditionFailure("a call's end is reported once")
    }
    unsafe place.pointee.answer = nil
    unsafe place.pointee.nextFree = firstFree
    firstFree = word + 1
    return answer
  }

  override func ended(_ word: UInt32, _ outcome: CallOutcome) {
    Self.complete(outcome, take(word))
  }

  @inline(__always)
  private static func complete(_ outcome: CallOutcome, _ answer: Answer) {
    switch outcome {
    case .reply(let bytes): unsafe answer(bytes.bytes, nil)
    case .failed(let code, _): fail(.refused(code: code), answer)
    case .timedOut: fail(.timedOut, answer)
    case .linkDown: fail(.linkDown, answer)
    }
  }

  private static func fail(_ error: NodeCallError, _ answer: Answer) {
    unsafe answer(UnsafeRawBufferPointer(start: nil, count: 0).bytes, error)
  }

  // MARK: From others

  /// Any thread. Sets the handler of the calls that arrive from now on; a call that is being
  /// handled keeps the old one.
  func setHandler(_ handler: @escaping Node.CallHandler, by method: String) {
    given.withLock { given in
      // Not a precondition, whose text is left out of a release build.
      if let former: String = given.method, former != method {
        fatalError(
          "\(method) would take the calls that are meant for \(former), because a node has one "
            + "handler for both: keep one of them, and make its requests the cases of an enum")
      }
      (given.plain, given.method) = (Handler(body: handler), method)
    }
    loop.executeUnrefused { self.takeHandler() }
  }

  /// Any thread. The same for traced calls.
  func setTracedHandler(_ handler: @escaping Node.CallHandler) {
    given.withLock { $0.traced = Handler(body: handler) }
    loop.executeUnrefused { self.takeHandler() }
  }

  /// Any thread. The same for calls of distributed actors.
  func setActorHandler(
    _ handler: @escaping Node.CallHandler, cancelled: @escaping @Sendable (Key) -> Void
  ) {
    actors.withLock { $0 = (Handler(body: handler), cancelled) }
  }

  /// Any thread. The same for calls between tool servers.
  func setToolHandler(_ handler: @escaping Node.CallHandler) {
    tools.withLock { $0 = Handler(body: handler) }
  }

  override func called(_ call: IncomingCall, from: UInt8, _ bytes: UnsafeRawBufferPointer) {
    guard call.kind == CallKind.application else { return unsafe calledOther(call, from, bytes) }
    if unsafe handler.pointee == nil { takeHandler() }
    let call = Node.IncomingCall(call, from: from, self)
    guard let handler = unsafe handler.pointee else { return call.refuse(code: 1) }
    unsafe handler.body(call, bytes.bytes)
  }

  @inline(never)
  private func calledOther(_ call: IncomingCall, _ from: UInt8, _ bytes: UnsafeRawBufferPointer) {
    if EntityCalls.has(call.kind), let node {
      return unsafe node.formerEntityCalls.called(call, bytes)
    }
    let outer = Node.IncomingCall(call, from: from, self)
    if call.kind == CallKind.traced {
      let given: Given = given.withLock { $0 }
      guard let handler: Handler = given.traced else {
        return outer.refuse(code: given.plain == nil ? 1 : CallKind.untracedCode)
      }
      return unsafe handler.body(outer, bytes.bytes)
    }
    if call.kind == CallKind.tools, let handler: Handler = tools.withLock({ $0 }) {
      return unsafe handler.body(outer, bytes.bytes)
    }
    guard call.kind == CallKind.actor, let handler = actors.withLock({ $0?.called }) else {
      return outer.refuse(code: 1)
    }
    unsafe handler.body(outer, bytes.bytes)
  }

  /// The caller no longer waits for the answer.
  func cancelled(_ call: NodeCall) {
    let key = Key(call.words.0, call.words.1)
    cancellations.removeValue(forKey: key)?()
    actors.withLock { $0?.cancelled }?(key)
  }

  /// Any thread.
  func setCancellation(of call: IncomingCall, _ handler: @escaping @Sendable () -> Void) {
    guard loop.isCurrent else {
      return loop.executeSurely { self.takeCancellation(of: call, handler) }
    }
    takeCancellation(of: call, handler)
  }

  private func takeCancellation(of call: IncomingCall, _ handler: @escaping @Sendable () -> Void) {
    guard node?.links.openCalls.contains(call) == true else { return handler() }
    cancellations[Key(call.words.0, call.words.1)] = handler
  }

  /// The handler was set, and the loop hasn't taken it over yet.
  @inline(never)
  private func takeHandler() {
    let given: Given = given.withLock { $0 }
    unsafe handler.pointee = given.plain
    if given.plain == nil, given.traced != nil {
      unsafe handler.pointee = Handler { call, _ in call.refuse(code: CallKind.untracedCode) }
    }
  }

  /// Any thread.
  @inline(__always)
  func reply(_ call: IncomingCall, _ bytes: RawSpan) {
    guard loop.isCurrent else { return replyOnLoop(call, bytes) }
    guard let links = unsafe links.pointee else { return }
    let result: LinkSendResult = unsafe bytes.withUnsafeBytes { bytes in
      unsafe links._withUnsafeGuaranteedRef { unsafe $0.reply(to: call, bytes) }
    }
    if !cancellations.isEmpty, result == .accepted { forgetCancellation(of: call) }
  }

  /// Each call is answered once, so the number of calls under way limits these jobs.
  @inline(never)
  private func replyOnLoop(_ call: IncomingCall, _ bytes: RawSpan) {
    let copy: [UInt8] = unsafe bytes.withUnsafeBytes { unsafe Array($0) }
    loop.executeUnrefused { unsafe self.reply(call, copy.span.bytes) }
  }

  /// Any thread.
  func refuse(_ call: IncomingCall, code: UInt8) {
    guard loop.isCurrent else { return loop.executeUnrefused { self.refuse(call, code: code) } }
    let nothing = unsafe UnsafeRawBufferPointer(start: nil, count: 0)
    let result: LinkSendResult? = unsafe node?.links.fail(call, code: code, nothing)
    if result == .accepted { forgetCancellation(of: call) }
  }

  @inline(never)
  private func forgetCancellation(of call: IncomingCall) {
    cancellations[Key(call.words.0, call.words.1)] = nil
  }
}
