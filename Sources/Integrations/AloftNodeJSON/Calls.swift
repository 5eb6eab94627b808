internal import Aloft
internal import AloftJSON
public import AloftNode

/// The codes with which calls with JSON are refused.
public enum JSONCallRefusal {
  /// The handler threw an error.
  public static let failed: UInt8 = 2
  /// The bytes can't be decoded as the handler's type, or have a member that it doesn't know.
  public static let unreadable: UInt8 = 3
}

extension Node {
  /// Calls another node with `value` as JSON, and decodes its reply.
  ///
  /// ```swift
  /// let price = try await node.call(2, json: order, as: Price.self)
  /// ```
  /// The other side receives such calls with ``onCall(as:_:)``.
  /// - Throws: `EncodingError`, `DecodingError`; otherwise as `call(_:_:within:)` does.
  ///   ``JSONCallRefusal`` has the codes of `refused`.
  public func call<Reply: Decodable>(
    _ node: Int, json value: some Encodable, as type: Reply.Type = Reply.self,
    within limit: Duration = .seconds(5)
  ) async throws -> Reply {
    try JSONCoding.value(type, await call(node, JSONCoding.bytes(value), within: limit))
  }

  /// Answers calls of other nodes by `handler`, each in a task of its own. A later handler for the
  /// same type takes the place of this one.
  ///
  /// When the caller no longer waits, the task has ten seconds to finish, and is then cancelled.
  /// ``onCall(as:gracePeriod:_:)`` sets another time.
  ///
  /// ```swift
  /// node.onCall(as: Order.self) { from, order in try await price(of: order) }
  /// ```
  /// - Parameter handler: gets the number of the calling node and the decoded value, and returns
  ///   the reply. When it throws, the call is refused with ``JSONCallRefusal/failed``.
  /// - Precondition: the node uses neither `onCall(_:)` nor another type, which would get the same
  ///   calls. For several kinds of requests, use an enum.
  public func onCall<Request: Decodable & Sendable, Answer: Encodable & SendableMetatype>(
    as type: Request.Type,
    _ handler: @escaping @Sendable (_ from: Int, _ request: Request) async throws -> Answer
  ) {
    onCall(as: type, gracePeriod: .seconds(10), handler)
  }

  /// The same with the time that a task has to finish when its call has ended unanswered: the
  /// caller has cancelled it, its time limit is over, its link has ended, or this node stops.
  ///
  /// ```swift
  /// node.onCall(as: Poll.self, gracePeriod: .zero) { _, poll in try await nextJob(for: poll) }
  /// ```
  /// - Parameter gracePeriod: `.zero` cancels the task at once. A long poll needs that, or it may
  ///   take an item for a caller that has gone.
  public func onCall<Request: Decodable & Sendable, Answer: Encodable & SendableMetatype>(
    as type: Request.Type, gracePeriod: Duration,
    _ handler: @escaping @Sendable (_ from: Int, _ request: Request) async throws -> Answer
  ) {
    setCallHandler(by: "onCall(as: \(String(reflecting: type)).self)") { call, bytes in
      let text = unsafe bytes.withUnsafeBytes { unsafe Array($0) }
      guard let request = try? JSONCoding.request(type, text) else {
        return call.refuse(code: JSONCallRefusal.unreadable)
      }
      // As many at a time as the caller's link lets be under way, and those in their grace period.
      let task = Task {
        let answer = try? await JSONCoding.bytes(handler(call.from, request))
        if Task.isCancelled { return }
        guard let answer else { return call.refuse(code: JSONCallRefusal.failed) }
        call.reply(answer)
      }
      call.onCancelled { GracePeriod.cancel(task, after: gracePeriod) }
    }
  }
}
