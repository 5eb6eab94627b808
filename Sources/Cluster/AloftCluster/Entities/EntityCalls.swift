import AloftAtomics
import AloftEngine
import AloftLinks
import AloftMembership
import AloftSession

/// A program's call to an entity, through all its attempts.
package final class EntityCall: @unchecked Sendable {
  // @unchecked: any thread makes it, and only the node's home loop uses it from then on.

  /// Of a message and of a reply. The home loop copies both.
  package static var bytesMax: Int { 1 << 20 }

  fileprivate let name: EntityName
  fileprivate let message: [UInt8]
  fileprivate let key: String?
  fileprivate let deadline: UInt64
  /// The entity that makes the call, if one does.
  fileprivate let parent: EntityWorker?
  /// Nil for a call to the handler.
  fileprivate var operation: EntityOperation?
  /// It goes to the owner of this slot instead of the entity's.
  fileprivate var slot: Slot?
  @safe @exclusivity(unchecked) fileprivate var answer: ((EntityAnswer) -> Void)?
  @safe @exclusivity(unchecked) fileprivate var linkCall: CallID?
  fileprivate var formerCall: FormerEntityCalls.Attempt?
  @safe @exclusivity(unchecked) fileprivate var attemptedAt: UInt64 = 0
  @safe @exclusivity(unchecked) fileprivate var doubtedSince: UInt64?
  /// The answer if its time ends while it waits for another attempt.
  @safe @exclusivity(unchecked) fileprivate var obstacle: EntityError?
  @safe @exclusivity(unchecked) fileprivate(set) var isOver: Bool = false

  static func check(reply: [UInt8]) throws(EntityError) {
    guard reply.count <= bytesMax else {
      throw EntityError(.limit, "a reply must have at most \(bytesMax) bytes, not \(reply.count)")
    }
  }

  package init(
    _ name: EntityName, _ message: [UInt8], key: String?, deadline: UInt64, parent: EntityWorker?
  ) throws(EntityError) {
    guard message.count <= Self.bytesMax else {
      throw EntityError(
        .limit, "a message must have at most \(Self.bytesMax) bytes, not \(message.count)")
    }
    if let key { try EntityName.check(key, "a key", max: 255) }
    self.name = name
    self.message = message
    self.key = key
    self.deadline = deadline
    self.parent = parent
  }

  init(
    _ operation: EntityOperation, _ name: EntityName, at slot: Slot? = nil, _ message: [UInt8],
    deadline: UInt64
  ) {
    (self.operation, self.name, self.slot) = (operation, name, slot)
    (self.message, self.deadline, key, parent) = (message, deadline, nil, nil)
  }
}

/// Takes this node's calls to the entities' owners. It repeats a call that hasn't run, and one
/// that may have if that has a key. Used on the node's home loop only.
package final class EntityCalls {
  /// The kinds of calls on the links.
  static var handlerKind: UInt8 { 3 }
  static var operationKind: UInt8 { 4 }
  /// One attempt of a call at another node.
  struct Forwarded {
    let server: NodeID
    let kind: UInt8
    let timeout: UInt32
    /// The call may wait for the link's credit. If it ends there, `unsent` gets the reason.
    let mayWait: Bool

    func start(
      in links: LinkTable, _ bytes: UnsafeRawBufferPointer, unsent: @escaping (CallStart) -> Void,
      answer: @escaping (CallOutcome) -> Void
    ) -> CallStart {
      var start: CallStart = .wouldBlock
      if !mayWait || !BlockedCalls.exist(for: server, in: links),
        let stream: UInt16 = links.options.answersStream
      {
        start = unsafe links.call(
          to: server, stream: stream, kind: kind, bytes, timeout: timeout, answer)
      }
      guard mayWait, case .wouldBlock = start else { return start }
      return unsafe BlockedCalls.call(
        to: server, in: links, kind: kind, Array(bytes), timeout: timeout, answer: answer,
        unsent: unsent)
    }
  }

  /// As many as may be under way on the links.
  private static var waitingMax: Int { 1 << 16 }
  private static var retriesPerTick: Int { 1_024 }
  private static let cancelled = EntityError(.cancelled, "the call was cancelled")

  private unowned let host: EntityHost
  private let owner: SessionOwner
  private let secret: ClusterSecret
  private let links: LinkTable
  private let scheduler: SessionScheduler
  private var waiting: [EntityCall] = []
  /// By how they have ended. Successes are many, so they are counted apart.
  @safe @exclusivity(unchecked) private var successes: UInt64 = 0
  private var failures: [EntityStatistics.Outcome: UInt64] = [:]
  @safe @exclusivity(unchecked) private var buffer: MessageBuffer = .init()

  init(for host: EntityHost, _ secret: ClusterSecret) {
    self.host = host
    self.secret = secret
    owner = host.owner
    links = host.links
    scheduler = host.scheduler
  }

  /// Whether a call of this kind is one of these.
  package static func has(_ kind: UInt8) -> Bool { kind == handlerKind || kind == operationKind }

  var outcomes: [EntityStatistics.Outcome: UInt64] {
    failures.merging([.done: successes]) { $1 }
  }

  /// `answer` is called once, possibly at once.
  package func start(_ call: EntityCall, _ answer: @escaping (EntityAnswer) -> Void) {
    if call.isOver { return answer(.failure(Self.cancelled)) }
    call.answer = answer
    guard !scheduler.hasStopped else { return finish(call, .failure(.ended)) }
    attempt(call)
  }

  /// Also before its start. A call that waits for its turn won't run.
  package func cancel(_ call: EntityCall) {
    if let id: CallID = call.linkCall.take() { links.cancel(id) }
    if let attempt = call.formerCall.take() { host.formerCalls.cancel(attempt) }
    finish(call, .failure(Self.cancelled))
  }

  var needsEveryTick: Bool { !waiting.isEmpty }

  func tick() {
    guard !waiting.isEmpty else { return }
    let due = Array(waiting.prefix(Self.retriesPerTick))
    waiting = Array(waiting.dropFirst(due.count))
    for call in due where !call.isOver { attempt(call) }
  }

  func stop() {
    let left: [EntityCall] = waiting.filter { !$0.isOver }
    waiting = []
    scheduler.loop.shutdown.noteCutOff(\.calls, left.count)
    for call in left { fail(call, .ended) }
  }

  private func attempt(_ call: EntityCall) {
    let now: UInt64 = scheduler.now()
    // The answer to a last-moment retry would be late, which turns a refusal into a doubt.
    let marginNs: UInt64 = call.obstacle == nil ? 0 : 50_000_000
    guard now + marginNs < call.deadline else { return fail(call, call.obstacle ?? .unavailable) }
    guard let keys: SessionKeys = secret.keys else { return hold(call, .unavailable) }
    let id: SessionID =
      call.slot.map { SessionID(high: 0, low: 0, slot: $0) } ?? keys.id(named: call.name.bytes)
    guard let server: NodeID = owner.server(of: id) else { return hold(call, .unavailable) }
    call.attemptedAt = now
    let doubtNs: UInt64? = call.doubtedSince.map { now.saturatingMinus($0) }
    let key: UInt64? = call.key.map { keys.id(named: Array($0.utf8)).low | 1 }
    let request = EntityRequest(
      id: id, key: key ?? call.operation?.rawValue ?? 0,
      chain: call.parent?.chain(at: host) ?? 0,
      doubtMs: doubtNs.map { UInt32(clamping: $0 / 1_000_000 + 1) } ?? 0,
      message: call.message, caller: .local(call), arrivedAt: now, deadline: call.deadline)
    guard server == owner.identity.id else { return forward(request, of: call, to: server) }
    guard call.operation == nil else { return host.operations.serve(request, name: call.name) }
    host.accept(request, name: call.name)
  }

  private func forward(_ request: EntityRequest, of call: EntityCall, to server: NodeID) {
    var writer: ByteWriter = buffer.take()
    request.write(call.name, to: &writer)
    // A repetition says how old its doubt is, so it must not age in a queue. Deliveries have
    // retries of their own.
    let forwarded = Forwarded(
      server: server, kind: call.operation == nil ? Self.handlerKind : Self.operationKind,
      timeout: UInt32(clamping: (call.deadline - request.arrivedAt) / 1_000_000 + 1),
      mayWait: call.doubtedSince == nil && call.operation?.isOfDelivery != true)
    let unsent: (CallStart) -> Void = { [self] in note($0, of: call) }
    guard owner.formatVersion >= Forms.causal else {
      let bytes: [UInt8] = unsafe writer.withBytes { unsafe Array($0) }
      call.formerCall = host.formerCalls.call(
        forwarded, bytes, answer: { [self] in returned(call, $0) }, unsent: unsent)
      return buffer.keep(writer)
    }
    let start: CallStart = unsafe writer.withBytes { bytes in
      unsafe forwarded.start(in: links, bytes, unsent: unsent) { [self] outcome in
        call.linkCall = nil
        returned(call, Self.answer(outcome))
      }
    }
    buffer.keep(writer)
    note(start, of: call)
  }

  /// Notes whether a link has taken the call.
  private func note(_ start: CallStart, of call: EntityCall) {
    call.linkCall = nil
    switch start {
    case .started(let id): call.linkCall = id
    case .noLink: hold(call, .unavailable)
    case .wouldBlock, .tooMany, .tooLarge:
      hold(call, EntityError(.busy, "the link to its owner has no room: try again later"))
    }
  }

  static func answer(_ outcome: CallOutcome) -> EntityAnswer {
    switch outcome {
    case .reply(let bytes): .success(unsafe Array(bytes))
    case .failed(EntityError.Code.unhosted.rawValue, _): .failure(.unhosted)
    case .failed(let code, let text):
      .failure(
        EntityError(
          .init(rawValue: code) ?? .uncertain, unsafe String(decoding: text, as: UTF8.self)))
    case .timedOut: .failure(.late)
    case .linkDown: .failure(.lost)
    }
  }

  /// An attempt is over.
  func returned(_ call: EntityCall, _ answer: EntityAnswer) {
    guard case .failure(let error) = answer else { return finish(call, answer) }
    switch error.code {
    case .unhosted, .unavailable: hold(call, error)
    case .interrupted where call.operation?.isRepeatable == true: hold(call, .unavailable)
    case .interrupted where call.key != nil:
      call.doubtedSince = call.doubtedSince ?? call.attemptedAt
      hold(call, error)
    default: fail(call, error)
    }
  }

  private func hold(_ call: EntityCall, _ obstacle: EntityError) {
    guard !scheduler.hasStopped, waiting.count < Self.waitingMax,
      call.operation?.isOfDelivery != true
    else { return fail(call, obstacle) }
    call.obstacle = obstacle
    scheduler.stir()
    waiting.append(call)
  }

  private func fail(_ call: EntityCall, _ error: EntityError) {
    if error.code == .thrown || call.slot != nil { return finish(call, .failure(error)) }
    // A key that another call has shows that no attempt of this one is stored.
    let isCertain: Bool = call.doubtedSince == nil || error.code == .exists
    let code: EntityError.Code = isCertain ? error.code : .uncertain
    finish(call, .failure(EntityError(code, "\(call.name): \(error.text)")))
  }

  private func finish(_ call: EntityCall, _ answer: EntityAnswer) {
    call.isOver = true
    guard let tell: (EntityAnswer) -> Void = call.answer.take() else { return }
    guard call.operation == nil else { return tell(answer) }
    if case .failure(let error) = answer {
      failures[error.outcome, default: 0] += 1
      scheduler.loop.limits.report(error)
    } else {
      successes &+= 1
    }
    tell(answer)
  }
}
