import Aloft
import AloftHTTP
import AloftHTTPCodec
import TestSupport
import Testing

extension HTTPRouter {
  /// Returns the status and the body of the response to a request in memory.
  func ask(_ method: HTTPMethod, _ target: String, _ fields: HTTPFields = [:], body: String = "")
    async throws -> String
  {
    let request = HTTPRequest(method, target, fields: fields, body: Array(body.utf8))
    let response: HTTPResponse = try await respond(to: request)
    return "\(response.status.code) " + String(decoding: response.bytes ?? [], as: UTF8.self)
  }
}

/// The router chooses routes, runs middleware, limits bodies and keeps other origins out.
@Suite(.timeLimit(.minutes(2))) struct RouterTests {
  private static let last: String = "HTTP/1.1|Host: x|Connection: close|"

  private static func router(_ routes: [(HTTPMethod?, String)]) -> HTTPRouter {
    let router = HTTPRouter()
    for (method, path) in routes {
      router.on(method, path) { .text(path + $0.parameters.map { " \($0)=\($1)" }.joined()) }
    }
    return router
  }

  @Test(
    "A literal wins over a parameter, and a parameter over a wildcard, in any spelling",
    arguments: [
      ("/", "/"), ("/notes/new?a=/b", "/notes/new"), ("/%6eotes/ne%77", "/notes/new"),
      ("/notes/7", "/notes/:id id=7"), ("/notes/a%2Fb+%C3%A9", "/notes/:id id=a/b+é"),
      ("/notes/new/tags/x", "notes/{note}/tags/{tag} note=new tag=x"), ("/caf%C3%A9", "/café"),
      ("/notes/", "/notes/{rest...} rest="), ("/notes/7/", "/notes/{rest...} rest=7/"),
      ("/notes", "/* *=notes"), ("//notes/7", "/* *=/notes/7"), ("/notes%2F7", "/* *=notes/7"),
    ])
  func precedence(target: String, route: String) async throws {
    let paths: [String] = [
      "/*", "/notes/{rest...}", "/notes/:id", "/notes/new", "notes/{note}/tags/{tag}", "/café", "/",
    ]
    #expect(try await Self.router(paths.map { (.get, $0) }).ask(.get, target) == "200 " + route)
  }

  @Test("Random tables choose the route that a search of every pattern chooses", arguments: 0..<20)
  func drawn(seed: UInt64) async throws {
    var random = SeededRandom(seed: seed)
    let words: [String] = ["a", "b", "ab"] + (0..<Int(seed)).map { "w\($0)" }
    func draw(_ words: [String]) -> [String] {
      (0...random.below(4)).map { _ in words[random.below(words.count)] }
    }
    let patterns: Set<[String]> = Set(
      (0..<10 + 50 * seed).map { _ in
        draw(words + [":", ":"]) + (random.below(4) == 0 ? ["*"] : [])
      })
    func path(_ pattern: [String]) -> String {
      pattern.enumerated().map { $1 == ":" ? "/:p\($0)" : "/" + $1 }.joined()
    }
    func rank(_ pattern: [String]) -> [Int] { pattern.map { $0 == "*" ? 2 : $0 == ":" ? 1 : 0 } }
    let router: HTTPRouter = Self.router(patterns.map { (.get, path($0)) })
    for _ in 0..<100 {
      let parts: [String] = draw(words + ["other", ""])
      let best: [String]? = patterns.filter { pattern in
        (pattern.last == "*" ? parts.count >= pattern.count : parts.count == pattern.count)
          && zip(pattern, parts).allSatisfy { $0 == $1 || $0 == "*" || $0 == ":" && !$1.isEmpty }
      }.min { rank($0).lexicographicallyPrecedes(rank($1)) }
      let answer: [Substring] = try await router.ask(.get, path(parts)).split(separator: " ")
      #expect((answer[0] == "404" ? nil : String(answer[1])) == best.map(path), "\(parts)")
    }
  }

  @Test("A server answers HEAD, 404 and 405 by itself")
  func automatic() async throws {
    let router: HTTPRouter = Self.router([
      (.get, "/a/new"), (.post, "/a/:id"), (.delete, "/a/*"), (nil, "/any"), (.get, "/"),
    ])
    try await Place.serving(HTTPServer(router: router)) { place in
      func ask(_ line: String) async throws -> String {
        try await Client.ask("\(line) \(Self.last)|", place)
      }
      #expect(try await ask("HEAD /a/new").hasSuffix("content-length: 6|connection: close||"))
      #expect(try await ask("POST /a/new").hasSuffix("||/a/:id id=new"))
      #expect(try await ask("PURGE /any").hasSuffix("||/any"))
      #expect(try await ask("GET http://x").hasSuffix("||/"))
      let rejected: String = try await ask("PUT /a/new")
      #expect(
        rejected.hasPrefix("HTTP/1.1 405") && rejected.contains("|allow: DELETE, GET, HEAD, POST|"))
      for line in ["GET /b", "GET /a", "OPTIONS *"] {
        #expect(try await ask(line).hasPrefix("HTTP/1.1 404"))
      }
    }
  }

  @Test("Middleware runs from the outside in, for its own group, whenever it was added")
  func middleware() async throws {
    func marking(_ mark: String) -> HTTPRouter.Middleware {
      { request, next in
        let inner: [UInt8] = (try? await next(request))?.bytes ?? Array("error".utf8)
        return .text("\(mark)(\(String(decoding: inner, as: UTF8.self)))")
      }
    }
    let router = HTTPRouter()
    let users: HTTPRouter = router.group("/users/:user/")
    users.get { .text(try $0.parameters.require("user")) }
    users.group().add(middleware: marking("c")).get("/notes") { _ in .text("notes") }
    users.add(middleware: marking("a")).add(middleware: marking("b"))
    router.add(middleware: marking("root")).get("/open") { _ in .text("open") }
    #expect(try await router.ask(.get, "/users/ann") == "200 root(a(b(ann)))")
    #expect(try await router.ask(.get, "/users/ann/notes") == "200 root(a(b(c(notes))))")
    #expect(try await router.ask(.get, "/open") == "200 root(open)")
    #expect(try await router.ask(.get, "/users") == "200 root(error)")
  }

  @Test("No wider route answers below the prefix of a group with middleware")
  func fence() async throws {
    let router: HTTPRouter = Self.router([(.get, "/*"), (.get, "/admin/login")])
    let admin: HTTPRouter = router.group("/admin").add { request, next in
      request.fields["x-user"] == nil ? .text("who?", .unauthorized) : try await next(request)
    }
    admin.post("/users") { _ in .text("added") }
    for path in ["/admin", "/admin/", "/admin/index.html", "/%61dmin/a/b", "/admin/users"] {
      #expect(try await router.ask(.get, path) == "401 who?", "\(path)")
    }
    #expect(try await router.ask(.get, "/admin/login") == "200 /admin/login")
    #expect(try await router.ask(.get, "/administration").hasPrefix("200 /*"))
    #expect(
      try await router.ask(.get, "/admin/users", ["x-user": "a"])
        == "405 this path takes only POST\n")
  }

  @Test("Both a middleware and the handler can read a form")
  func formReadTwice() async throws {
    let router: HTTPRouter = HTTPRouter().add { request, next in
      _ = try await request.form().require("token")
      return try await next(request)
    }
    router.post("/") { .text(try await $0.form().require("name")) }
    let fields: HTTPFields = ["content-type": "application/x-www-form-urlencoded"]
    #expect(try await router.ask(.post, "/", fields, body: "token=1&name=ada") == "200 ada")
  }

  @Test("A form that is too large fails at each reading, and its rest isn't decoded")
  func formTooLargeTwice() async throws {
    let router: HTTPRouter = HTTPRouter().add { request, next in
      _ = try? await request.form()
      return try await next(request)
    }
    router.post("/") { .text(try await $0.form()["role"] ?? "no role") }
    let body: String = "a=" + String(repeating: "x", count: 3 << 19) + "&role=admin"
    let type: String = "application/x-www-form-urlencoded"
    #expect(try await router.ask(.post, "/", ["content-type": type], body: body).hasPrefix("413"))
  }

  @Test(
    "A route's limit replaces the server's for that route alone",
    arguments: [("/small", 4), ("/usual", 10), ("/large", 20)], [false, true])
  func limits(route: (path: String, limit: Int), isChunked: Bool) async throws {
    let router = HTTPRouter()
    for (path, limit) in [("/small", 4), ("/usual", nil), ("/large", 20)] {
      router.post(path, bodyBytesMax: limit) { .text("got \(try await $0.body.collect().count).") }
    }
    var options = HTTPServer.Options()
    options.bodyBytesMax = 10
    func request(_ path: String, _ count: Int) -> String {
      "POST \(path) HTTP/1.1|Host: x|"
        + (isChunked
          ? "Transfer-Encoding: chunked||" + String(repeating: "1|x|", count: count) + "0||"
          : "Content-Length: \(count)||" + String(repeating: "x", count: count))
    }
    try await Place.serving(HTTPServer(options, router: router)) { place in
      let client = try await Client(place)
      for (path, count) in [route, ("/large", 20), ("/small", 4)] {
        try await client.send(request(path, count))
        #expect(try await client.receive("got \(count).").hasPrefix("HTTP/1.1 200"))
      }
      try await client.send(request(route.path, route.limit + 1))
      let answer: String = try await client.receive()
      #expect(answer.hasPrefix("HTTP/1.1 413") && answer.contains("than \(route.limit) bytes"))
    }
    #expect(try await router.ask(.post, "/small", body: "12345").hasPrefix("413"))
  }

  @Test("An unexpected error is reported, and its text doesn't reach the client")
  func secrets() async throws {
    struct Failure: Error { let text: String }
    let router = HTTPRouter()
    router.get("/") { _ in throw Failure(text: "secret") }
    try await Place.serving(HTTPServer(router: router)) { place in
      let answer: String = try await Client.ask("GET / \(Self.last)|", place)
      #expect(answer.hasPrefix("HTTP/1.1 500") && !answer.contains("secret"))
      #expect(place.uncaught.now.count == 1)
    }
  }

  @Test("Only named origins get CORS headers, and a preflight request needs no login")
  func crossOrigin() async throws {
    let router: HTTPRouter = Self.router([(.put, "/closed")])
    router.group("/api").add { _, _ in throw HTTPError(.unauthorized, "log in") }
      .allowOrigins(["https://App.example"], credentials: true).put { _ in .text("") }
    router.group("/public").allowOrigins(["*"]).put { _ in .text("") }
    func ask(_ path: String, from origin: String, preflight method: String? = nil) async throws
      -> String
    {
      var fields: HTTPFields = ["origin": origin]
      fields["access-control-request-method"] = method
      let response: HTTPResponse = try await router.respond(
        to: HTTPRequest(method == nil ? .put : .options, path, fields: fields))
      let names: [String] = ["origin", "credentials", "methods"].map {
        "access-control-allow-" + $0
      }
      return (["\(response.status.code)"] + (names + ["vary"]).map { response.fields[$0] ?? "-" })
        .joined(separator: " ")
    }
    let app: String = "https://app.example"
    #expect(try await ask("/closed", from: app) == "200 - - - -")
    #expect(try await ask("/closed", from: app, preflight: "PUT") == "405 - - - -")
    #expect(try await ask("/api", from: app) == "401 \(app) true - origin")
    #expect(try await ask("/api", from: app, preflight: "PUT") == "204 \(app) true PUT origin")
    #expect(try await ask("/api", from: app, preflight: "DELETE") == "401 \(app) true - origin")
    #expect(try await ask("/public", from: app) == "200 * - - -")
    for other in ["null", "http://app.example", app + ".other.example", app + ":8443"] {
      #expect(try await ask("/api", from: other) == "401 - - - origin")
      #expect(try await ask("/api", from: other, preflight: "PUT") == "403 - - - -")
    }
  }

  @Test("A mistake in the routes ends the program at its start")
  func mistakes() async {
    await #expect(processExitsWith: .failure) {
      _ = RouterTests.router([(.get, "/a/:x"), (.get, "/a/{y}")])
    }
    await #expect(processExitsWith: .failure) { _ = RouterTests.router([(.get, "/*/a")]) }
    await #expect(processExitsWith: .failure) {
      HTTPRouter().allowOrigins(["*"], credentials: true)
    }
    await #expect(processExitsWith: .failure) {
      let router = HTTPRouter()
      _ = HTTPServer(router: router)
      router.add { try await $1($0) }
    }
  }
}
