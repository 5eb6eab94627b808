import Aloft
import AloftHTTP
import AloftHTTPCodec
import Foundation
import TestSupport
import Testing

private let nginx: String = "/usr/sbin/nginx"

/// A folder is served by RFC 9110, and nothing hidden or outside of it is.
@Suite(.timeLimit(.minutes(2))) struct FolderStories {
  private static let date: String = "Sun, 06 Nov 1994 08:49:37 GMT"
  private static let earlier: String = "Sun, 06 Nov 1994 08:49:36 GMT"
  private static let later: String = "Sun, 06 Nov 1994 08:49:38 GMT"

  /// Serves `site/public` at /files. All files that must stay private contain "secret".
  private static func serving(_ body: (Place, _ site: String) async throws -> Void) async throws {
    let manager: FileManager = .default
    let site: String = manager.temporaryDirectory.path + "/aloft-folder-\(UUID().uuidString)"
    defer { try? manager.removeItem(atPath: site) }
    for (name, text) in [
      "secret.txt": "secret", "public-other/a.txt": "secret", "public/.env": "secret",
      "public/.git/config": "secret", "public/private/a.txt": "secret", "public/index.html": "home",
      "public/a.txt": "0123456789", "public/empty.txt": "", "public/docs/index.html": "docs",
      "public/bare/é +.CSS": "style", "public/html": "<b>",
    ] {
      let file = URL(fileURLWithPath: "\(site)/\(name)")
      try manager.createDirectory(
        at: file.deletingLastPathComponent(), withIntermediateDirectories: true)
      try Data(text.utf8).write(to: file)
      try manager.setAttributes(
        [.modificationDate: Date(timeIntervalSince1970: 784_111_777)], ofItemAtPath: file.path)
    }
    for (name, target) in [
      "public/link.txt": "../secret.txt", "public/up": site, "public/env": ".env",
      "public/bare/index.html": site + "/secret.txt", "current": "public",
    ] { try #require(symlink(target, "\(site)/\(name)") == 0) }
    try #require(mkfifo(site + "/public/pipe", 0o600) == 0)
    let router = HTTPRouter()
    try router.files("/files", from: site + "/current")
    router.get("/files/private/*") { _ in throw HTTPError(.forbidden, "log in") }
    try await Place.serving(HTTPServer(router: router)) { try await body($0, site) }
  }

  /// A response, as far as two servers must agree on it.
  private struct Answer {
    let text: String

    init(_ line: String, _ fields: String = "", at address: SocketAddress, _ place: Place)
      async throws
    {
      let client = Client(try await place.clients.connect(to: address))
      let more: String = fields.isEmpty ? "" : fields + "|"
      try await client.send("\(line) HTTP/1.1|Host: x|Connection: close|\(more)|")
      text = try await client.receive()
    }

    var status: String { String(text.dropFirst(9).prefix(3)) }

    subscript(name: String) -> String? {
      text.split(separator: "|").first { $0.lowercased().hasPrefix(name + ": ") }
        .map { String($0.dropFirst(name.count + 2)) }
    }

    var summary: String {
      let body: String? = status.hasPrefix("2") ? text.components(separatedBy: "||").last : nil
      return [status, self["content-range"], body].compactMap(\.self).joined(separator: " ")
    }
  }

  /// The headers of a request for a.txt, with TAG for its entity tag, and the answer to them.
  private static let conditions: [(fields: String, summary: String)] = {
    let (whole, part, none) = ("200 0123456789", "206 bytes 2-4/10 234", "416 bytes */10")
    return [
      ("", whole), ("Range: bytes=2-4", part), ("Range: BYTES=2-4", part),
      ("Range: bytes=8-", "206 bytes 8-9/10 89"), ("Range: bytes=-1", "206 bytes 9-9/10 9"),
      ("Range: bytes=9-99", "206 bytes 9-9/10 9"),
      ("Range: bytes=-99", "206 bytes 0-9/10 0123456789"),
      ("Range: bytes=10-", none), ("Range: bytes=-0", none), ("Range: bytes=4-2", none),
      ("Range: bytes=a-b", none), ("Range: bytes=99999999999999999999-", none),
      ("Range: bytes=20-30, 2-4", part), ("Range: lines=1-2", whole), ("Range: bytes=0-,0-", whole),
      ("If-None-Match: TAG", "304"), ("If-None-Match: \"x,y\", W/TAG", "304"),
      ("If-None-Match: *", "304"), ("If-None-Match: \"x\"", whole), ("If-Match: \"x\", TAG", whole),
      ("If-Match: *", whole), ("If-Match: W/TAG", "412"), ("If-Match: \"x\"", "412"),
      ("If-Modified-Since: \(date)", "304"), ("If-Modified-Since: \(later)", "304"),
      ("If-Modified-Since: \(earlier)", whole), ("If-Modified-Since: soon", whole),
      ("If-Modified-Since: Sunday, 06-Nov-94 08:49:37 GMT", "304"),
      ("If-Modified-Since: Sun Nov  6 08:49:37 1994", "304"),
      ("If-Unmodified-Since: \(date)", whole), ("If-Unmodified-Since: \(earlier)", "412"),
      ("If-None-Match: \"x\"|If-Modified-Since: \(date)", whole),
      ("If-Match: \"x\"|If-None-Match: TAG", "412"), ("If-None-Match: TAG|Range: bytes=2-4", "304"),
      ("Range: bytes=2-4|If-Range: TAG", part), ("Range: bytes=2-4|If-Range: W/TAG", whole),
      ("Range: bytes=2-4|If-Range: \(date)", part), ("Range: bytes=2-4|If-Range: \(later)", whole),
      ("Range: bytes=10-|If-Range: \"x\"", whole),
    ]
  }()

  /// Here nginx sends several parts, or doesn't ignore a date that RFC 9110, 13.1 says to ignore.
  private static let unlikeNginx: [(fields: String, summary: String)] = [
    ("Range: bytes=0-1,4-5", "200 0123456789"), ("If-Unmodified-Since: soon", "200 0123456789"),
    ("If-None-Match: TAG|If-Modified-Since: \(earlier)", "304"),
    ("If-Match: TAG|If-Unmodified-Since: \(earlier)", "200 0123456789"),
  ]

  private static let paths: [(line: String, summary: String)] = [
    ("GET /files/", "200 home"), ("GET /files/docs/", "200 docs"), ("GET /files/docs", "301"),
    ("GET /files/bare/%C3%A9%20+.CSS", "200 style"), ("GET /files/empty.txt", "200 "),
    ("HEAD /files/a.txt", "200 "), ("GET /files/missing", "404"), ("GET /files/a.txt/", "404"),
    ("GET /files/a.txt/b", "404"), ("POST /files/a.txt", "405"),
  ]

  private static func check(
    _ conditions: [(fields: String, summary: String)], at address: SocketAddress, _ place: Place
  ) async throws {
    let plain = try await Answer("GET /files/a.txt", at: address, place)
    let tag: String = try #require(plain["etag"])
    #expect(plain["last-modified"] == date && plain["accept-ranges"] == "bytes")
    for (fields, summary) in conditions {
      let answer = try await Answer(
        "GET /files/a.txt", fields.replacing("TAG", with: tag), at: address, place)
      #expect(answer.summary == summary, "\(fields)")
    }
    for (line, summary) in paths {
      #expect(try await Answer(line, at: address, place).summary == summary, "\(line)")
    }
  }

  @Test("Paths, ranges and conditions get the answers of RFC 9110")
  func answers() async throws {
    try await Self.serving { place, _ in
      try await Self.check(Self.conditions + Self.unlikeNginx, at: place.listener.address, place)
    }
  }

  @Test(
    "nginx gives the same answers",
    .enabled(if: FileManager.default.isExecutableFile(atPath: nginx), "needs nginx"))
  func compared() async throws {
    try await Self.serving { place, site in
      let address = SocketAddress("127.0.0.1", try freePorts(1)[0])
      let folders: String = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"]
        .map { "\($0)_temp_path \(site);" }.joined()
      try """
      daemon off; master_process off; pid \(site)/nginx.pid; error_log stderr crit; events {}
      http { access_log off; if_modified_since before; \(folders)
        server { listen \(address); location /files/ { alias \(site)/public/; } } }
      """.write(toFile: site + "/nginx.conf", atomically: false, encoding: .utf8)
      let process: Process = try .run(
        URL(fileURLWithPath: nginx), arguments: ["-e", "stderr", "-c", site + "/nginx.conf"])
      defer {
        kill(process.processIdentifier, SIGKILL)
        process.waitUntilExit()
      }
      try await eventually("nginx listens") { access(site + "/nginx.pid", F_OK) == 0 }
      try await Self.check(Self.conditions, at: address, place)
    }
  }

  @Test("Files have their types, directories a relative redirect, and a changed file a new tag")
  func headers() async throws {
    try await Self.serving { place, site in
      func ask(_ line: String, _ fields: String = "") async throws -> Answer {
        try await Answer(line, fields, at: place.listener.address, place)
      }
      #expect(
        try await ask("GET /files/bare/%C3%A9%20+.CSS")["content-type"] == "text/css; charset=utf-8"
      )
      #expect(try await ask("GET /files/html")["content-type"] == "application/octet-stream")
      #expect(try await ask("GET /files")["location"] == "./files/")
      #expect(try await ask("GET /files/docs?a=1")["location"] == "./docs/?a=1")
      let head: Answer = try await ask("HEAD /files/a.txt", "Range: bytes=2-4")
      #expect(head.status == "200" && head["content-length"] == "10")
      try Data("9876543210".utf8).write(to: URL(fileURLWithPath: site + "/public/a.txt"))
      let condition: String = "If-None-Match: \(try #require(head["etag"]))"
      #expect(try await ask("GET /files/a.txt", condition).summary == "200 9876543210")

      try #require(unlink(site + "/current") == 0)
      let failed: Answer = try await ask("GET /files/a.txt")
      #expect(failed.status == "500" && !failed.text.contains(site))
      #expect(place.uncaught.now.count == 1)
      #expect(throws: AloftError.self) { try HTTPRouter().files(from: site + "/secret.txt") }
    }
  }

  @Test("A file that is replaced with the same size and modification time gets a new entity tag")
  func entityTag() async throws {
    try await Self.serving { place, site in
      func ask(_ fields: String = "") async throws -> Answer {
        try await Answer("GET /files/a.txt", fields, at: place.listener.address, place)
      }
      let condition: String = "If-None-Match: \(try #require(await ask()["etag"]))"
      #expect(try await ask(condition).status == "304")
      let path: String = site + "/public/a.txt"
      func changeTime() -> [Int] {
        var status = stat()
        return stat(path, &status) == 0 ? [status.st_ctim.tv_sec, status.st_ctim.tv_nsec] : []
      }
      // The file system's clock may not have advanced since the file was created.
      let created: [Int] = changeTime()
      try await eventually("the file is replaced at a later time") {
        try Data("9876543210".utf8).write(to: URL(fileURLWithPath: path))
        try FileManager.default.setAttributes(
          [.modificationDate: Date(timeIntervalSince1970: 784_111_777)], ofItemAtPath: path)
        return changeTime() != created
      }
      #expect(try await ask(condition).summary == "200 9876543210")
      #expect(try await ask()["last-modified"] == Self.date)
    }
  }

  @Test("No spelling of a path reaches a private file")
  func escapes() async throws {
    try await Self.serving { place, site in
      for path in [
        "../secret.txt", "%2e%2e/secret.txt", "..%2fsecret.txt", "docs/../../secret.txt",
        "docs%2f..%2f..%2fsecret.txt", "..%5csecret.txt", "%c0%ae%c0%ae/secret.txt",
        "%252e%252e/secret.txt", "../public-other/a.txt", "\(site)/secret.txt", ".env", "%2Eenv",
        ".git/config", "env", "link.txt", "up/secret.txt", "up", "bare/", "a.txt%00.html", "pipe",
        "/private/a.txt", "./private/a.txt", "private%2Fa.txt", String(repeating: "a", count: 300),
      ] {
        let answer = try await Answer("GET /files/" + path, at: place.listener.address, place)
        #expect(answer.status == "404", "\(path)")
      }
      var random = SeededRandom(seed: 1)
      let parts: [String] = [
        "..", "%2e.", ".", "", "docs", "up", "private", "%70rivate", "a.txt", "secret.txt", ".env",
      ]
      for _ in 0..<300 {
        let path: String = (0...random.below(4))
          .map { _ in parts[random.below(parts.count)] + ["/", "/", "%2F", ""][random.below(4)] }
          .joined()
        let answer = try await Answer("GET /files/" + path, at: place.listener.address, place)
        #expect(!answer.text.hasSuffix("secret") && answer.status < "500", "\(path)")
      }
    }
  }
}
