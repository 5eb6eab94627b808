import Aloft
import AloftDeflate
import AloftHTTP
import AloftTLS
import Glibc

/// `serve CERTIFICATE KEY` prints a plain port and an encrypted one, and ends with standard input.
/// `ask HOST:PORT TEXT [AUTHORITY]` sends the text, and prints all that comes back.
@main
struct WebProbe: AsyncProgram {
  static func run() async throws {
    let words = Array(CommandLine.arguments.dropFirst())
    try await Runtime.with { runtime in
      try await words[0] == "serve" ? serve(words, runtime) : ask(words, runtime)
    }
  }

  private static func serve(_ words: [String], _ runtime: Runtime) async throws {
    let tls = try TLSServer([TLSCertificate(file: words[1], keyFile: words[2])])
    for security: ConnectionSecurity? in [nil, .tls(tls)] {
      var options = ConnectionOptions()
      options.security = security
      let listener = try await runtime.listen(
        on: .init("127.0.0.1", 0), options: options, handler: HTTPServer(respond: respond))
      print(listener.address.port ?? 0)
    }
    fflush(nil)
    while readLine() != nil {}
  }

  private static func respond(to request: HTTPRequest) async throws -> HTTPResponse {
    switch request.path {
    case "/connection": return .text("\(request.connection.rawValue)")
    case "/echo": return HTTPResponse(body: try await request.body.collect(upTo: 8 << 20))
    case "/lines": return .stream { for line in 0..<10_000 { try await $0.write("\(line)\n") } }
    case "/events": return .events { for event in 0... { try await $0.send("\(event)") } }
    case "/socket":
      var options = WebSocketOptions()
      options.compression = .deflate()
      return .webSocket(options) { socket in
        for try await message in socket.messages { try await socket.send(message) }
      }
    default: throw HTTPError(.notFound, "no such path")
    }
  }

  private static func ask(_ words: [String], _ runtime: Runtime) async throws {
    var options = ConnectionOptions()
    if words.count > 3 {
      var tls = TLSClient.Options()
      tls.authorities = try TLSAuthorities(file: words[3])
      options.security = .tls(try TLSClient(tls))
    }
    try await runtime.withConnection(to: SocketAddress(text: words[1])!, options: options) {
      try await $0.write(words[2])
      for try await part in $0.messages {
        print(String(decoding: part, as: UTF8.self), terminator: "")
      }
    }
  }
}
