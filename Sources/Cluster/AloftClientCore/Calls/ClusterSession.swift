public import AloftSession

/// A session of a cluster: a ``Session`` of a program's own node, or a client's `ClientSession`.
/// Code that is written for this protocol works with both.
///
/// ```swift
/// func add(_ item: [UInt8], to cart: some ClusterSession) async throws {
///   try await cart.update { $0 += item }
/// }
/// ```
/// **Threads**: any. Calls suspend, and throw ``SessionFailure``.
public protocol ClusterSession: Sendable, Hashable {
  /// How its functions reach the session. Only Aloft makes one.
  var calls: SessionCalls { get }
}

/// How the functions of a ``ClusterSession`` reach the session.
public struct SessionCalls: Sendable {
  let caller: any SessionCaller
  @usableFromInline var changer: any SessionChanger { caller }

  package init(_ caller: any SessionCaller) { self.caller = caller }
}

extension ClusterSession {
  private var caller: any SessionCaller { calls.caller }

  // MARK: Writing

  /// Changes the state by a closure. If the session was changed by another write meanwhile, the
  /// closure is called again with the new state. Returns the closure's result and the new version.
  ///
  /// The updates of one node, or one client, take turns. Waiting uses no patience while those
  /// ahead succeed.
  ///
  /// The closure runs in the caller's isolation, on the main actor for instance.
  /// - Throws: ``SessionFailure``, with `conflict` when other writes came first each time until the
  ///   patience was over (``Sessions/patience``, or that of the client's options);
  ///   `CancellationError`; errors of the closure.
  @discardableResult @inlinable @inline(__always)
  public nonisolated(nonsending) func update<Result>(
    _ body: (inout [UInt8]) throws -> Result
  ) async throws -> (result: Result, version: UInt64) {
    var result: Result?
    let (version, isRepetition) = try await calls.changer.change(key: 0) { result = try body(&$0) }
    guard let result, !isRepetition else {
      preconditionFailure("an update without a key is taken for a repetition")
    }
    return (result, version)
  }

  /// Replaces the state, if the session still has the version `expected`, when that is given.
  /// Returns the new version.
  @discardableResult
  public func put(_ state: [UInt8], expected: UInt64? = nil) async throws -> UInt64 {
    try await caller.write(.put(state), expected: expected).version
  }

  /// Appends to the state. Returns the new version.
  @discardableResult
  public func append(_ bytes: [UInt8]) async throws -> UInt64 {
    try await caller.write(.append(bytes), expected: nil).version
  }

  /// Sets named fields of a state that consists of fields; nil removes one. Returns the new
  /// version.
  @discardableResult
  public func patch(_ fields: [String: [UInt8]?]) async throws -> UInt64 {
    try await caller.write(.patch(fields), expected: nil).version
  }

  /// Changes the phase: see `SessionPhase.mayBecome(_:)`.
  public func setPhase(_ phase: SessionPhase) async throws {
    try await caller.write(.setPhase(phase), expected: nil)
  }

  /// Ends the session, and deletes its data.
  public func close() async throws { try await caller.write(.close, expected: nil) }

  /// Marks the session as used: its idle time starts again.
  public func touch() async throws { try await caller.touch() }

  // MARK: The outbox

  /// Puts an event into the outbox, where it stays until it is acknowledged, so that it can be read
  /// after a reconnection. Returns its number.
  @discardableResult
  public func publish(_ event: [UInt8]) async throws -> UInt64 {
    try await caller.write(.publish(event), expected: nil).result.event
  }

  /// The unacknowledged events from a number on, up to a maximum count, and the number of the first
  /// one. `subscribe(from:)` also returns those that are published later.
  public func events(
    from number: UInt64 = 0, max: Int = 256
  ) async throws -> (first: UInt64, events: [[UInt8]]) {
    try await caller.events(from: number, max: max)
  }

  /// Acknowledges all events up to that number, which are then deleted.
  public func acknowledge(through number: UInt64) async throws {
    try await caller.write(.acknowledge(through: number), expected: nil)
  }
}
