import AloftMCP
import Synchronization

/// A client that shares processes of the server with others: one whose requests stand for
/// themselves, or each if the server keeps nothing about its clients.
///
/// The processes speak a revision with a handshake. What clients without one expect beyond that is
/// added here.
final class SharedPeer: MessagePeer {
  private struct State {
    /// It has a session, and hears of all lists.
    var isInitialised = false
    var subscription: (id: JSONText, methods: Set<String>)?
  }

  /// Whose processes it uses; nil for those that are everybody's.
  let principal: String?
  private let calls: Forwarding
  private let state = Mutex(State())

  init(_ calls: Forwarding, of principal: String?) {
    self.calls = calls
    self.principal = principal
  }

  deinit { calls.gateway.unlisten(ObjectIdentifier(self)) }

  func receive(_ request: Request) {
    do throws(ProtocolError) { try handle(request) } catch {
      if request.id != nil { calls.output(error.answer(to: request.id)) }
    }
  }

  /// Nobody is asked anything.
  func takeAnswer(_ message: JSONText) {}

  func close() { calls.cancelAll() }

  private func handle(_ request: Request) throws(ProtocolError) {
    if let revision = request.revision, !Revision.modern.contains(revision) {
      throw .unsupported(revision)
    }
    guard let id = request.id else {
      if request.method == "notifications/initialized" {
        state.withLock { $0.isInitialised = true }
        calls.gateway.listen(self)
      } else if let id = request.params?["requestId"], request.method == "notifications/cancelled" {
        calls.cancel(id.text, reason: request.params?["reason"]?.string)
      }
      return
    }
    guard let link = calls.gateway.sharedLink(of: principal), let greeting = calls.gateway.greeting
    else {
      throw .init(code: -32603, message: "the server has not been started")
    }
    switch request.method {
    case "ping" where !request.isModern: calls.output(Forwarding.answer(id, [:]))
    case "initialize" where !request.isModern:
      calls.output(Forwarding.answer(id, Self.initialised(greeting)))
    case "server/discover":
      guard request.isModern else {
        throw .invalidParams("'_meta' must have \(Request.prefix)protocolVersion")
      }
      calls.output(Forwarding.answer(id, Self.discovered(greeting)))
    case "subscriptions/listen": try listen(request, id)
    case "initialize", "ping", "logging/setLevel", "resources/subscribe", "resources/unsubscribe":
      throw .noMethod(request.method)
    default:
      guard request.isModern else { return calls.send(request, to: link) }
      let isKept = request.method.hasSuffix("/list") || request.method == "resources/read"
      calls.send(request, to: link) { Self.modern($0, greeting, isKept: isKept) }
    }
  }

  // MARK: Changed lists

  private static let lists = ["tools", "resources", "prompts"]

  private func listen(_ request: Request, _ id: JSONText) throws(ProtocolError) {
    guard request.isModern else { throw .noMethod(request.method) }
    guard let wanted = request.params?["notifications"], wanted.kind == .object else {
      throw .invalidParams("'notifications' must be an object")
    }
    let lists = Self.lists.filter { wanted["\($0)ListChanged"]?.boolean == true }
    let params: JSON = [
      "_meta": Self.subscription(id),
      "notifications": .object(lists.map { (name: "\($0)ListChanged", value: true) }),
    ]
    let message = ServerLink.notification("notifications/subscriptions/acknowledged", params)
    calls.output(ToolMessage(.event, message.bytes, for: id.text))
    let methods = Set(lists.map { "notifications/\($0)/list_changed" })
    state.withLock { $0.subscription = (id, methods) }
    calls.gateway.listen(self)
  }

  private static func subscription(_ id: JSONText) -> JSON {
    .object([(name: Request.prefix + "subscriptionId", value: .text(id))])
  }

  func listChanged(_ method: String) {
    let (isInitialised, subscription) = state.withLock { ($0.isInitialised, $0.subscription) }
    if isInitialised {
      let message = ServerLink.notification(method, nil)
      calls.output(ToolMessage(.signal, message.bytes, for: nil))
    }
    if let subscription, subscription.methods.contains(method) {
      let params: JSON = ["_meta": Self.subscription(subscription.id)]
      let message = ServerLink.notification(method, params)
      calls.output(ToolMessage(.signal, message.bytes, for: subscription.id.text))
    }
  }

  // MARK: Results

  /// What the server can do for clients that share it: nothing that it would have to remember.
  private static func capabilities(_ greeting: JSONText) -> JSON {
    let members = greeting["capabilities"]?.members ?? []
    return .object(
      members.compactMap { name, value in
        guard lists.contains(name) || name == "completions" else { return nil }
        let kept = value.members.filter { $0.name != "subscribe" }
        return (name: name, value: .object(kept.map { (name: $0.name, value: .text($0.value)) }))
      })
  }

  private static func initialised(_ greeting: JSONText) -> JSON {
    .object(
      greeting.members.map { name, value in
        (name: name, value: name == "capabilities" ? capabilities(greeting) : .text(value))
      })
  }

  private static func discovered(_ greeting: JSONText) -> JSON {
    .members(
      ("supportedVersions", .array(Revision.modern.map(JSON.string))),
      ("capabilities", capabilities(greeting)),
      ("instructions", greeting["instructions"].map(JSON.text)), ("ttlMs", 0),
      ("cacheScope", "private"), ("resultType", "complete"), ("_meta", meta(nil, greeting)))
  }

  private static func meta(_ given: JSONText?, _ greeting: JSONText) -> JSON {
    let name = Request.prefix + "serverInfo"
    let others = (given?.members ?? []).filter { $0.name != name }
      .map { (name: $0.name, value: JSON.text($0.value)) }
    return .object(others + [(name: name, value: greeting["serverInfo"].map(JSON.text) ?? [:])])
  }

  /// A result as clients without a handshake expect it.
  /// - Parameter isKept: clients may keep it, and are told for how long.
  private static func modern(_ result: JSONText, _ greeting: JSONText, isKept: Bool) -> JSON {
    let own: Set = ["_meta", "resultType", "ttlMs", "cacheScope"]
    let given = result.members.filter { !own.contains($0.name) }
      .map { (name: $0.name, value: JSON.text($0.value)) }
    return JSON.object(given).adding(
      [
        (name: "resultType", value: "complete"),
        (name: "_meta", value: meta(result["_meta"], greeting)),
      ]
        + (isKept ? [(name: "ttlMs", value: 0), (name: "cacheScope", value: "private")] : []))
  }
}
