import AloftMCP

/// A request on its way to a server. Each step may rewrite it, and what comes back.
final class Call {
  enum Outcome {
    case result(JSON)
    /// A JSON-RPC error object.
    case error(JSON)
    /// Why the server hasn't responded.
    case lost(String)
    case cancelled

    init(_ error: ProtocolError) { self = .error(error.message(to: nil)["error"] ?? .null) }

    /// Nil for a message that is no response. Some servers write null for the absent member.
    init?(response: JSONText) {
      if let error = response["error"], error.kind != .null {
        let isValid: Bool = error["code"]?.integer != nil && error["message"]?.kind == .string
        let text: String = error["message"]?.string ?? error.string ?? "the server gives no reason"
        let code: Int = error["code"]?.integer ?? -32603
        self = isValid ? .error(.text(error)) : Self(ProtocolError(code: code, message: text))
      } else if let result = response["result"] {
        self = .result(.text(result))
      } else {
        return nil
      }
    }

    var result: JSON? { if case .result(let result) = self { result } else { nil } }
  }

  let method: String
  var params: JSON?
  /// The parameters before a pool has translated them.
  var untranslated: JSON?
  /// As the client sent it; nil for the gateway's own.
  let request: Request?
  var principal: String?
  var retry: LinkCore.Retry = .once
  /// How often its session had been told of a loss of its server's state when it arrived.
  var lossCount: Int = 0
  /// Sends the client a notification or a request that belongs to this call.
  var emit: (JSON) -> Void
  /// Set by whoever has the call at the moment.
  var onCancel: (() -> Void)?
  private(set) var cancelReason: String?
  private var completion: ((Outcome) -> Void)?

  init(
    _ method: String, _ params: JSON?, for request: Request? = nil,
    emit: @escaping (JSON) -> Void = { _ in }, completion: @escaping (Outcome) -> Void
  ) {
    self.method = method
    self.params = params
    self.request = request
    self.emit = emit
    self.completion = completion
  }

  var isModern: Bool { request?.isModern ?? false }
  var isSubscription: Bool { method == "subscriptions/listen" }
  var isFinished: Bool { completion == nil }

  /// Only the first outcome counts.
  func finish(_ outcome: Outcome) {
    onCancel = nil
    completion.take()?(outcome)
  }

  func cancel(reason: String?) {
    cancelReason = reason
    onCancel.take()?()
    finish(.cancelled)
  }

  /// Changes the outcome before the earlier steps see it.
  func mapOutcome(_ change: @escaping (Outcome) -> Outcome) {
    guard let next = completion else { return }
    completion = { next(change($0)) }
  }

  func mapResult(_ change: @escaping (JSON) -> JSON) {
    mapOutcome { $0.result.map { .result(change($0)) } ?? $0 }
  }
}
