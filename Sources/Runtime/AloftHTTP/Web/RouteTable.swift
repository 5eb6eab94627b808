package import AloftHTTPCodec

/// A route as it is served, with its middleware around its handler.
final class Route: Sendable {
  /// Nil for a route that takes every method.
  let method: HTTPMethod?
  let pattern: RoutePattern
  /// Nil if the server's limit applies.
  let bodyBytesMax: Int?
  let respond: HTTPRouter.Handler
  /// Answers CORS preflight requests for this route. Nil if no other origin is allowed.
  let preflight: Route?

  init(
    _ method: HTTPMethod? = nil, _ pattern: RoutePattern = RoutePattern(),
    bodyBytesMax: Int? = nil, preflight: Route? = nil, respond: @escaping HTTPRouter.Handler
  ) {
    self.method = method
    self.pattern = pattern
    self.bodyBytesMax = bodyBytesMax
    self.preflight = preflight
    self.respond = respond
  }
}

/// The routes of a router that has begun to serve. It never changes, so all loops share it.
final class RouteTable: Sendable {
  private let tree: PathTree
  /// The routes of each node of the tree.
  private let routes: [[Route]]
  /// Answers 404 or 405.
  private let fallback: Route

  /// - Parameters:
  ///   - fences: the paths that belong to a group with middleware. A request that reaches one gets
  ///     404 or 405 from that group, so a wider route can't serve what the middleware guards.
  ///   - wrap: puts a group's middleware around the handler of 404 and 405.
  init(
    _ all: [Route], fences: [(pattern: RoutePattern, group: Int)],
    wrap: (@escaping HTTPRouter.Handler, _ group: Int) -> HTTPRouter.Handler
  ) {
    var tree = PathTree()
    let nodes: [Int] = all.map { tree.insert($0.pattern.segments) }
    let fenceNodes: [Int] = fences.map { tree.insert($0.pattern.segments) }
    var routes: [[Route]] = Array(repeating: [], count: tree.nodeCount)
    for (node, route) in zip(nodes, all) { routes[node].append(route) }
    let reject: HTTPRouter.Handler = { [tree, routes] request in
      var allowed: Set<String> = []
      tree.search(request.head) { node in
        allowed.formUnion(routes[node].compactMap(\.method?.name))
        return fenceNodes.contains(node)
      }
      return try Self.rejection(allowing: allowed)
    }
    for (node, fence) in zip(fenceNodes, fences) {
      routes[node].append(Route(nil, fence.pattern, respond: wrap(reject, fence.group)))
    }
    self.tree = tree
    self.routes = routes
    fallback = Route(respond: wrap(reject, 0))
  }

  /// Returns the route that answers a request.
  func route(for head: HTTPRequestHead) -> Route {
    if head.method == .options, let method: String = head.fields["access-control-request-method"],
      let preflight: Route = route(for: head, HTTPMethod(method))?.preflight
    {
      return preflight
    }
    return route(for: head, head.method) ?? fallback
  }

  private func route(for head: HTTPRequestHead, _ method: HTTPMethod) -> Route? {
    var found: Route?
    tree.search(head) { node in
      found =
        routes[node].first { $0.method == method }
        ?? routes[node].first { method == .head && $0.method == .get }
        ?? routes[node].first { $0.method == nil }
      return found != nil
    }
    return found
  }

  /// Returns 405 with the allowed methods, and throws 404 if there are none.
  static func rejection(allowing methods: Set<String>) throws -> HTTPResponse {
    guard !methods.isEmpty else { throw HTTPError.unknownPath }
    let list: String = methods.union(methods.contains("GET") ? ["HEAD"] : []).sorted()
      .joined(separator: ", ")
    var response = HTTPResponse(HTTPError(.methodNotAllowed, "this path takes only \(list)"))
    response.fields.add("allow", list)
    return response
  }
}

extension HTTPError {
  package static let unknownPath: HTTPError = .init(.notFound, "there is nothing at this path")
}
