public import AloftHTTPCodec
internal import Synchronization

/// Chooses a handler for each request by its method and path.
///
/// ```swift
/// let router = HTTPRouter()
/// router.get("/hello/:name") { request in
///   .text("hello, \(try request.parameters.require("name"))\n")
/// }
/// try await runtime.listen(on: .init("127.0.0.1", 8080), handler: HTTPServer(router: router))
/// ```
/// A segment of a route's path is a literal, a parameter (`:name` or `{name}`), or a wildcard for
/// the rest of the path (`*` or `{name...}`). A literal wins over a parameter, and a parameter over
/// a wildcard, from left to right. The time for matching doesn't depend on the number of routes.
///
/// The router answers 404 and 405 itself, and HEAD by the route for GET. An invalid path, a
/// duplicate route, and any change after the router has begun to serve trap with a message.
public final class HTTPRouter: Sendable {
  /// Answers a request, on its connection's event loop. A handler must not block.
  public typealias Handler = @Sendable (HTTPRequest) async throws -> HTTPResponse
  /// Answers a request itself, or passes it to `next` and may change the response.
  public typealias Middleware =
    @Sendable (_ request: HTTPRequest, _ next: @escaping Handler) async throws -> HTTPResponse

  /// An array of bare closures would wrap each in async thunks, which every request pays for.
  private struct Layer {
    let middleware: Middleware
  }

  private struct Group {
    /// Nil for the router itself, which is group 0.
    let parent: Int?
    var prefix: String = ""
    var layers: [Layer] = []
    var crossOrigin: CrossOriginPolicy?
  }

  private struct RouteKey: Hashable {
    let method: HTTPMethod?
    let segments: [PathTree.Segment]
  }

  private struct Definitions {
    var groups: [Group] = [Group(parent: nil)]
    var routes: [(route: Route, group: Int)] = []
    var paths: [RouteKey: String] = [:]
    var table: RouteTable?
  }

  /// The state that a router shares with its groups.
  private final class Storage: Sendable {
    let definitions: Mutex<Definitions> = Mutex(Definitions())
  }

  private let storage: Storage
  private let groupIndex: Int
  /// Empty, or a path without a slash at its end.
  let prefix: String

  /// Creates a router without routes.
  public convenience init() { self.init(Storage(), groupIndex: 0, prefix: "") }

  private init(_ storage: Storage, groupIndex: Int, prefix: String) {
    self.storage = storage
    self.groupIndex = groupIndex
    self.prefix = prefix
  }

  // MARK: Routes

  /// Adds a route.
  /// - Parameters:
  ///   - method: the request's method, or nil for all methods that have no route with this path.
  ///   - path: the pattern. In a group, "" and "/" mean the group's own path.
  ///   - bodyBytesMax: replaces the server's `bodyBytesMax` for this route, and may be higher. It
  ///     is also the limit of `HTTPRequest.form()` and of JSON bodies.
  ///   - handler: answers the requests.
  public func on(
    _ method: HTTPMethod?, _ path: String, bodyBytesMax: Int? = nil, use handler: @escaping Handler
  ) {
    let path: String = joined(path)
    if let bodyBytesMax, bodyBytesMax < 0 {
      fatalError("HTTPRouter: bodyBytesMax of \"\(path)\" must be 0 or more, not \(bodyBytesMax)")
    }
    let route = Route(method, RoutePattern(path), bodyBytesMax: bodyBytesMax, respond: handler)
    change { definitions in
      let key = RouteKey(method: method, segments: route.pattern.segments)
      if let other: String = definitions.paths.updateValue(path, forKey: key) {
        let name: String = method?.name ?? "any method"
        fatalError("HTTPRouter: \"\(path)\" and \"\(other)\" are the same route for \(name)")
      }
      definitions.routes.append((route, groupIndex))
    }
  }

  /// Adds a route for GET, which also answers HEAD.
  public func get(_ path: String = "", use handler: @escaping Handler) {
    on(.get, path, use: handler)
  }

  /// Adds a route for POST, with the parameters of `on`.
  public func post(_ path: String = "", bodyBytesMax: Int? = nil, use handler: @escaping Handler) {
    on(.post, path, bodyBytesMax: bodyBytesMax, use: handler)
  }

  /// Adds a route for PUT, with the parameters of `on`.
  public func put(_ path: String = "", bodyBytesMax: Int? = nil, use handler: @escaping Handler) {
    on(.put, path, bodyBytesMax: bodyBytesMax, use: handler)
  }

  /// Adds a route for PATCH, with the parameters of `on`.
  public func patch(_ path: String = "", bodyBytesMax: Int? = nil, use handler: @escaping Handler) {
    on(.patch, path, bodyBytesMax: bodyBytesMax, use: handler)
  }

  /// Adds a route for DELETE.
  public func delete(_ path: String = "", use handler: @escaping Handler) {
    on(.delete, path, use: handler)
  }

  // MARK: Groups and middleware

  /// Returns a group, whose routes have `prefix` before their paths. They run the middleware of
  /// this router, and then that of the group.
  public func group(_ prefix: String = "") -> HTTPRouter {
    var path: String = joined(prefix)
    if path.hasSuffix("/") { path.removeLast() }
    let index: Int = change { [path] definitions in
      definitions.groups.append(Group(parent: groupIndex, prefix: path))
      return definitions.groups.count - 1
    }
    return HTTPRouter(storage, groupIndex: index, prefix: path)
  }

  /// Runs `middleware` around all routes of this router or group, including those that were added
  /// before it. The first middleware is the outermost. It also sees 404 and 405
  /// below the prefix, and keeps less specific routes outside the group from answering there.
  @discardableResult
  public func add(middleware: @escaping Middleware) -> HTTPRouter {
    change { $0.groups[groupIndex].layers.append(Layer(middleware: middleware)) }
    return self
  }

  func setCrossOrigin(_ policy: CrossOriginPolicy) {
    change { $0.groups[groupIndex].crossOrigin = policy }
  }

  private func joined(_ path: String) -> String {
    if path.isEmpty || path == "/" { return prefix.isEmpty ? "/" : prefix }
    return prefix + (path.hasPrefix("/") ? path : "/" + path)
  }

  private func change<Value: Sendable>(_ edit: (inout Definitions) -> Value) -> Value {
    storage.definitions.withLock { definitions in
      guard definitions.table == nil else {
        fatalError("HTTPRouter: add all routes and middleware before HTTPServer(router:)")
      }
      return edit(&definitions)
    }
  }

  // MARK: Serving

  /// Answers a request without a server, for tests and for routes within another handler.
  ///
  /// A route with a `bodyBytesMax` gets its body in one part, and can't exceed a server's limit.
  /// - Throws: The errors of handlers and middleware that a server would answer with 500.
  public func respond(to request: HTTPRequest) async throws -> HTTPResponse {
    let route: Route = table.route(for: request.head)
    var routed: HTTPRequest = request
    if let max: Int = route.bodyBytesMax {
      routed = request.with(
        DeferredBody(request.body) { try await request.body.collect(upTo: max) })
    }
    routed.route = route
    return try await HTTPResponse.catching { try await route.respond(routed) }
  }

  /// The routes of the whole router. The first use ends all changes.
  var table: RouteTable {
    storage.definitions.withLock { definitions in
      let table: RouteTable = definitions.table ?? Self.makeTable(definitions)
      definitions.table = table
      return table
    }
  }

  private static func makeTable(_ definitions: Definitions) -> RouteTable {
    /// Returns a group and those around it, the innermost first.
    func lineage(_ index: Int) -> [Group] {
      sequence(first: definitions.groups[index]) { $0.parent.map { definitions.groups[$0] } }
        .map(\.self)
    }
    func policy(_ index: Int) -> CrossOriginPolicy? {
      lineage(index).compactMap(\.crossOrigin).first
    }
    func wrap(_ handler: @escaping Handler, in index: Int) -> Handler {
      var respond: Handler = handler
      for layer in lineage(index).flatMap({ $0.layers.reversed() }) {
        respond = { [next = respond] in try await layer.middleware($0, next) }
      }
      guard let policy: CrossOriginPolicy = policy(index) else { return respond }
      return policy.wrap(respond)
    }
    let routes: [Route] = definitions.routes.map { route, index in
      Route(
        route.method, route.pattern, bodyBytesMax: route.bodyBytesMax,
        preflight: policy(index).map { policy in Route { try policy.preflight($0) } },
        respond: wrap(route.respond, in: index))
    }
    var fences: [(pattern: RoutePattern, group: Int)] = []
    for (index, group) in definitions.groups.enumerated()
    where !group.prefix.isEmpty && (!group.layers.isEmpty || group.crossOrigin != nil) {
      let own = RoutePattern(group.prefix)
      fences.append((own, index))
      if own.segments.last != .wildcard {
        fences.append((RoutePattern(group.prefix + "/*"), index))
      }
    }
    return RouteTable(routes, fences: fences, wrap: wrap)
  }
}

extension HTTPServer {
  /// Creates a server that answers by the routes of `router`, which can't change afterwards.
  ///
  /// A `SessionFailure` that may be retried becomes 503 with `Retry-After`. All other errors are
  /// treated as in a server with a closure.
  public convenience init(_ options: Options = Options(), router: HTTPRouter) {
    self.init(
      options, handler: TaskHandler({ _ in throw HTTPError.unknownPath }, routes: router.table))
  }
}
