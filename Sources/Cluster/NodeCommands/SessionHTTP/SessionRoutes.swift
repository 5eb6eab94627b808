import AloftClientCore
import AloftCluster
import AloftHTTP
import AloftHTTPCodec
import AloftNode
import AloftOperations
import AloftSession

/// The routes that docs/reference/sessions.openapi.yaml describes.
struct SessionRoutes: Sendable {
  private let place: NodePlace
  private let uploads: UploadBudget = .init()

  init(_ place: NodePlace) { self.place = place }

  var router: HTTPRouter {
    let router = HTTPRouter()
    router.add(middleware: Self.finish)
    router.post("/v1/sessions", use: create)
    router.post("/v1/names/:name", use: create)
    for session in [router.group("/v1/sessions/:id"), router.group("/v1/names/:name")] {
      session.get(use: read)
      session.put {
        let request = try SessionHTTPRequest($0, allowing: [])
        return try await change(request, .put(state(of: request)))
      }
      session.delete { try await change(SessionHTTPRequest($0, allowing: []), .close) }
      session.put("/idle-timeout") {
        let request = try SessionHTTPRequest($0, allowing: ["seconds"])
        let time: UInt64 = try request.timeout(upTo: SessionHTTPRequest.idleSecondsMax)
        return try await change(request, .setIdleTimeout(milliseconds: UInt32(time)))
      }
      session.put("/lifetime") {
        let request = try SessionHTTPRequest($0, allowing: ["seconds"])
        let time: UInt64 = try request.timeout(upTo: SessionHTTPRequest.lifetimeSecondsMax)
        return try await change(request, .setLifetime(milliseconds: time, isFirm: true))
      }
    }
    return router
  }

  // MARK: Handlers

  @Sendable private func create(_ http: HTTPRequest) async throws -> HTTPResponse {
    let request = try SessionHTTPRequest(http, allowing: SessionHTTPRequest.optionNames)
    let name: [UInt8] = Array((http.parameters["name"] ?? "").utf8)
    let operation: SessionOperation = try await .create(
      request.options(), name: name, state: state(of: request))
    let answer: TokenRequest.Answer = try await ask(request, request.write(operation))
    var response: HTTPResponse = .text(answer.id, .created)
    response.fields.add("location", "/v1/sessions/" + answer.id)
    response.fields.add("etag", SessionHTTPRequest.entityTag(answer.outcome.version))
    return response
  }

  @Sendable private func read(_ http: HTTPRequest) async throws -> HTTPResponse {
    let request = try SessionHTTPRequest(http, allowing: ["peek"])
    let isPeek: Bool = try request.flag("peek")
    let answer: TokenRequest.Answer = try await ask(request, .query(isPeek ? .peek : .read))
    let version: UInt64 = answer.outcome.version
    guard request.expectedVersion ?? version == version else { throw Self.otherVersion }
    var fields: HTTPFields = [
      "content-type": "application/octet-stream", "etag": SessionHTTPRequest.entityTag(version),
    ]
    let leftMs: UInt64 = isPeek ? answer.outcome.result.remainingLifetimeMs : 0
    if leftMs != 0 { fields.add("aloft-lifetime", String((leftMs + 999) / 1_000)) }
    return HTTPResponse(.ok, fields, body: answer.state)
  }

  private func change(
    _ request: SessionHTTPRequest, _ operation: SessionOperation
  ) async throws -> HTTPResponse {
    let answer: TokenRequest.Answer = try await ask(request, request.write(operation))
    if case .close = operation { return HTTPResponse(.noContent) }
    return HTTPResponse(.noContent, ["etag": SessionHTTPRequest.entityTag(answer.outcome.version)])
  }

  // MARK: The node

  private func node() throws(ClientRefusal) -> Node {
    guard let node: Node = place.node else { throw .notReady }
    return node
  }

  /// Reads the body. A client without a valid token can't make the node keep one in memory.
  private func state(of request: SessionHTTPRequest) async throws -> [UInt8] {
    if request.http.head.framing == .none { return [] }
    request.grant = try await node().authenticate(request.token)
    return try await uploads.collect(request.http, for: request.token.principal)
  }

  /// Returns the answer if the request was done.
  private func ask(
    _ request: SessionHTTPRequest, _ action: TokenRequest.Action
  ) async throws -> TokenRequest.Answer {
    let checked: TokenRequest = try request.forNode(action)
    let answer: TokenRequest.Answer = try await node().serve(checked)
    guard answer.outcome.isDone else { throw Self.error(answer.outcome, request.http) }
    return answer
  }

  // MARK: Failures

  private static let otherVersion: HTTPError = .init(
    HTTPStatus(412),
    "the session has another ETag than If-Match: read it again, and keep the quotation marks")

  /// A client takes 404 for a session that has ended, so a wrong path has another status.
  private static let unknownRoute: HTTPError = .init(
    .badRequest, "there is no such route: paths begin with /v1/sessions or /v1/names")

  private static func error(_ outcome: SessionOutcome, _ request: HTTPRequest) -> HTTPError {
    if outcome.code == .conflict { return otherVersion }
    var outcome: SessionOutcome = outcome
    if outcome.code == .forbidden, outcome.reason != .notCovered {
      // A client learns nothing of another principal's session, except that its name is taken.
      outcome = SessionOutcome(request.method == .post ? .exists : .unknown)
    } else if outcome.code == .uncertain, request.method == .get || request.method == .head {
      outcome = SessionOutcome(.notAccepting)
    }
    let status: HTTPStatus =
      switch outcome.code {
      case .unknown, .closed: .notFound
      case .forbidden: .forbidden
      case .exists: outcome.reason == nil ? .conflict : .unprocessableContent
      case .tooLarge: .contentTooLarge
      case .weaker: request.method == .post ? .unprocessableContent : .serviceUnavailable
      case .notFields, .badTransition, .badNumber, .malformed: .unprocessableContent
      case .principalFull, .storeFull, .outboxFull, .attachmentsFull: HTTPStatus(507)
      case .busy, .moved, .notReady, .notAccepting, .behind: .serviceUnavailable
      case .uncertain: HTTPStatus(504)
      case .done, .repeated, .conflict: preconditionFailure("this outcome is handled before")
      }
    return HTTPError(status, outcome.sentence(durable: "durability=durable") ?? "")
  }

  /// Turns failures into responses, and adds the fields that depend on the status alone.
  @Sendable private static func finish(
    _ request: HTTPRequest, _ next: HTTPRouter.Handler
  ) async throws -> HTTPResponse {
    var response: HTTPResponse
    do {
      response = try await next(request)
    } catch let error as HTTPError {
      response = HTTPResponse(error == .unknownPath ? unknownRoute : error)
    } catch let refusal as ClientRefusal {
      let isDenied: Bool = refusal == .badToken || refusal == .expired
      response = HTTPResponse(
        HTTPError(isDenied ? .unauthorized : .serviceUnavailable, refusal.sentence))
    }
    if response.status == .unauthorized { response.fields.add("www-authenticate", "Bearer") }
    if response.status == .serviceUnavailable { response.fields.add("retry-after", "1") }
    response.fields.add("cache-control", "no-store")
    response.fields.add("x-content-type-options", "nosniff")
    return response
  }
}
