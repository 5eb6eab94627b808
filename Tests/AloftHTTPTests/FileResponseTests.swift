import Aloft
import AloftHTTP
import AloftSystem
import Foundation
import TestSupport
import Testing

/// Responses whose body another thread sends from a file.
@Suite(.timeLimit(.minutes(2))) struct FileResponseTests {
  private static let contents: [UInt8] =
    repeatElement([UInt8](0..<251), count: 100_000).reduce(into: [], +=)

  nonisolated(unsafe) private let folder: ScratchDirectory
  private var path: String { folder.path + "/file" }

  init() throws {
    folder = try ScratchDirectory()
    try Data(Self.contents).write(to: URL(filePath: path))
  }

  /// Serves the file, or the range in a path such as `/10/20`.
  private func makeServer(_ options: HTTPServer.Options = .init()) -> HTTPServer {
    HTTPServer(options) { [path] request in
      let ends: [Int] = request.path.split(separator: "/").compactMap { Int($0) }
      return .file(try await OpenFile.open(path), range: ends.isEmpty ? nil : ends[0]..<ends[1])
    }
  }

  /// Sends the requests at once, and checks that the responses have these bodies.
  private func expect(
    _ requests: [(line: String, body: ArraySlice<UInt8>)], from client: Client
  ) async throws {
    let text: String = requests.map { "\($0.line) HTTP/1.1|Host: x||" }.joined()
    try await client.send(text.dropLast() + "Connection: close||")
    var all: [UInt8] = []
    for try await part in client.connection.messages { all += part }
    var rest: ArraySlice<UInt8> = all[...]
    for (line, body) in requests {
      try #require(rest.starts(with: "HTTP/1.1 ".utf8), "\(line)")
      rest = rest[try #require(rest.prefix(500).firstRange(of: "\r\n\r\n".utf8)).upperBound...]
      let isWhole: Bool = Data(rest.prefix(body.count)) == Data(body)
      #expect(isWhole, "\(line)")
      rest = rest.dropFirst(body.count)
    }
    #expect(rest.isEmpty)
  }

  @Test("Whole files, ranges and HEAD keep their order", arguments: SocketProfile.allCases)
  func pipelined(profile: SocketProfile) async throws {
    let sizes = Guarded<[Int]>([])
    var options = HTTPServer.Options()
    options.onAccess = { access in sizes.with { $0.append(access.bodyBytes) } }
    let requests: [(line: String, body: ArraySlice<UInt8>)] = [
      ("GET /", Self.contents[...]), ("HEAD /", []), ("GET /7/7", []),
      ("GET /1000/9000001", Self.contents[1_000..<9_000_001]), ("GET /0/99999999", []),
      ("GET /5/6", Self.contents[5..<6]),
    ]
    try await Place.serving(profile: profile, makeServer(options)) { place in
      try await expect(requests, from: Client(place))
      #expect(place.uncaught.now.isEmpty)
    }
    #expect(sizes.now == requests.map(\.body.count))
  }

  @Test("Loops with private descriptor tables read the file instead")
  func privateDescriptors() async throws {
    var options = Runtime.Options(eventLoops: 2)
    options.privateDescriptors = true
    try await Runtime.with(options) { runtime in
      let listener = try await runtime.listen(on: .init("127.0.0.1", 0), handler: makeServer())
      try await Runtime.with { clients in
        let client = Client(try await clients.connect(to: listener.address))
        try await expect([("GET /", Self.contents[...])], from: client)
      }
    }
  }

  @Test("Clients that don't read occupy no thread, and their leaving is no error")
  func stalledClients() async throws {
    try await Place.serving(profile: .ethernet, makeServer()) { place in
      var stalled: [Client] = []
      for _ in 0..<12 {
        stalled.append(try await Client(place))
        try await stalled.last?.send("GET / HTTP/1.1|Host: x||")
      }
      try await expect([("GET /", Self.contents[...])], from: Client(place))
      for client in stalled { await client.connection.reset() }
      try await eventually("the connections' end") { place.runtime.statistics.open == 0 }
      #expect(place.uncaught.now.isEmpty)
    }
  }

  @Test("A file that shrinks resets the connection, and is reported")
  func shrinking() async throws {
    let file: OpenFile = try OpenFile(owning: open(path, O_RDONLY))
    try #require(truncate(path, 100_000) == 0)
    try await Place.serving(HTTPServer { _ in .file(file) }) { place in
      let client = try await Client(place)
      try await client.send("GET / HTTP/1.1|Host: x||")
      await #expect(throws: AloftError.self) { for try await _ in client.connection.messages {} }
      try await eventually("the report") { !place.uncaught.now.isEmpty }
      #expect(place.uncaught.now[0].description.contains("has shrunk"))
    }
  }

  @Test("Only a regular file that can be read is opened")
  func wrongFiles() async throws {
    try #require(mkfifo(folder.path + "/pipe", 0o600) == 0)
    try await Runtime.with { runtime in
      for (name, code) in [
        ("pipe", AloftError.Code.invalidOption), ("", .invalidOption), ("none", .system),
      ] {
        let error = await #expect(throws: AloftError.self) {
          try await OpenFile.open("\(folder.path)/\(name)", on: runtime.eventLoops[0])
        }
        #expect(error?.code == code)
      }
    }
    #expect(throws: AloftError.self) { try OpenFile(owning: open(path, O_WRONLY)) }
  }
}
