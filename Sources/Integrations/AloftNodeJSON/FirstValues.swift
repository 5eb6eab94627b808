internal import Aloft
internal import AloftCluster
internal import AloftJSON
internal import AloftJSONCodec
internal import AloftNode
internal import Synchronization

/// The first values that the releases of a program have had for one kind. An entity with its first
/// value isn't stored, so another first value would change it. They are a named session's state.
private struct FirstValues: Codable {
  /// Their JSON by version, or `varying`. One version has several if its releases encode that value
  /// differently.
  var byVersion: [Int: [String]] = [:]

  /// Returns false if it has that value already.
  /// - Parameter first: nil if it varies.
  mutating func add<Value: TypedEntity>(_ first: [UInt8]?, of type: Value.Type) throws -> Bool {
    let known: [String] = byVersion[Value.version] ?? []
    let text: String = first.map { String(decoding: $0, as: UTF8.self) } ?? "varying"
    if known.contains(text) { return false }
    for former in known {
      let same = try? JSONCoding.bytes(JSONCoding.value(type, Array(former.utf8)))
      if let same, same == first { continue }
      throw SessionFailure(
        .invalid,
        "the first value of the \(Value.kind) was \(former.prefix(200)), and now is "
          + "\(text.prefix(200)). Each entity that isn't stored would change with it. Restore it, "
          + "and make new properties optional. Or raise the type's version to "
          + "\(Value.version + 1), and add them in migrate(state:from:). If init() varies, as with "
          + "the time, also set hasVaryingFirstValue")
    }
    byVersion[Value.version] = known + [text]
    return true
  }
}

/// One node's first value of a kind. The cluster records it before an entity first runs, so a kind
/// that was never used may still change it.
final class FirstValue<Value: TypedEntity>: Sendable {
  /// The JSON of a new entity; nil if that varies.
  let json: [UInt8]?
  fileprivate let node: Node
  fileprivate let isRecorded: Atomic<Bool> = Atomic(false)
  /// The attempt that all waiting entities share.
  private let recording: Mutex<Task<Void, any Error>?> = Mutex(nil)
  private var sessionName: String { "aloft/first-values/\(Value.kind)" }

  /// If the cluster doesn't answer in time, the first request makes the same checks.
  /// - Throws: `SessionFailure` with `invalid` if that has another first value for this version.
  init(checkedAt node: Node) async throws {
    guard Value.version >= 1 else {
      throw SessionFailure(.invalid, "an entity's version must be at least 1, not \(Value.version)")
    }
    guard (1...Value.version).contains(Value.stateVersion) else {
      throw SessionFailure(
        .invalid,
        "the stateVersion of the \(Value.kind) must be between 1 and its version \(Value.version), "
          + "not \(Value.stateVersion)")
    }
    self.node = node
    json = Value.hasVaryingFirstValue ? nil : try JSONCoding.bytes(Value())
    if let json, let list = UnstableList(in: json, of: Value.self) {
      throw SessionFailure(
        .invalid, "the first value of the \(Value.kind) must always have the same JSON, but \(list)"
      )
    }
    guard try json == nil || json == JSONCoding.bytes(Value()) else {
      throw SessionFailure(
        .invalid,
        "init() of the \(Value.kind) gives another value each time: make it constant, or set "
          + "hasVaryingFirstValue, with which each entity is stored")
    }
    var values: FirstValues = try await read()
    isRecorded.store(try !values.add(json, of: Value.self), ordering: .relaxed)
  }

  private func read() async throws -> FirstValues {
    let deadline: ContinuousClock.Instant = .now + .seconds(10)
    while ContinuousClock.now < deadline {
      do {
        let state: [UInt8] = try await node.sessions.find(named: sessionName)?.contents.state ?? []
        return state.isEmpty ? FirstValues() : try JSONCoding.value(FirstValues.self, state)
      } catch let failure as SessionFailure where [.busy, .notAccepting].contains(failure.code) {
        guard await node.status() != nil else { throw failure }
        try await Task.sleep(for: .milliseconds(100))
      }
    }
    return FirstValues()
  }

  fileprivate func record() async throws {
    let attempt: Task<Void, any Error> = recording.withLock { current in
      let task: Task<Void, any Error> = current ?? Task { try await write() }
      current = task
      return task
    }
    try await attempt.value
  }

  private func write() async throws {
    defer { recording.withLock { $0 = nil } }
    do {
      let options = SessionOptions(durability: .durable, stateMax: 1 << 20)
      let session: Session = try await node.sessions.open(named: sessionName, options: options)
        .session
      try await session.update(else: FirstValues()) { try $0.add(json, of: Value.self) }
    } catch let failure as SessionFailure where [.limit, .weaker].contains(failure.code) {
      // A cluster without room must still run the handlers that can make some.
    }
    isRecorded.store(true, ordering: .relaxed)
  }
}

/// Holds a typed entity's batches back until the cluster has the kind's first value.
final class RecordingBehavior<Value: TypedEntity>: EntityBehavior, Sendable {
  private let worker: EntityWorker
  private let first: FirstValue<Value>
  private let batches: BatchBehavior<TypedHandler<Value>>

  init(_ worker: EntityWorker, _ first: FirstValue<Value>) {
    (self.worker, self.first) = (worker, first)
    batches = BatchBehavior(worker) { try TypedHandler(name: $0, state: $1, blank: first.json) }
  }

  var queuesSteps: Bool { batches.queuesSteps }

  func cancel() { batches.cancel() }

  func perform(_ step: EntityStep) {
    guard case .batch = step, !first.isRecorded.load(ordering: .relaxed) else {
      return batches.perform(step)
    }
    Task { [self] in
      do {
        try await first.record()
        worker.home.executeSurely { [self] in batches.perform(step) }
      } catch {
        // Nothing has run, so a call is repeated unless the first values differ.
        let isFinal: Bool = (error as? SessionFailure)?.code ?? .invalid == .invalid
        let failure = EntityError(isFinal ? .invalid : .unavailable, "\(error)")
        worker.home.executeSurely { [self] in worker.finish(.failure(failure)) }
      }
    }
  }
}
