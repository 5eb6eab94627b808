import Aloft
import AloftHTTP
import AloftTLS
import ArgumentParser
import BenchCoreWorkloads
import BenchSupport
import Foundation

/// A server of scenario 13-door: prints `ready PORT`, and leaves when standard input closes. To
/// `broadcast NUMBER BYTES` it sends that message to all WebSockets, and answers `sent`, the time
/// before that, and their number.
package struct RoleDoor: ParsableCommand {
  package static let configuration = CommandConfiguration(
    commandName: "role-door", abstract: "A server for HTTP, WebSocket or TLS under test.",
    shouldDisplay: false)

  package enum Service: String, CaseIterable, ExpressibleByArgument {
    /// Answers in the handler's call.
    case http
    /// Answers from a task for each request.
    case httpTasks = "http-tasks"
    case webSocket = "websocket"
    /// Echoes from a task for each socket.
    case webSocketTasks = "websocket-tasks"
    /// As `webSocket`, with all sockets in one group.
    case webSocketGroup = "websocket-group"
    case tls
  }

  @Argument var service: Service
  @Option(help: "Connections to make room for.") var maxConnections = 1024
  @Option(help: "Event loops.") var loops = 1
  @Flag(help: "Each loop has a descriptor table of its own.") var privateDescriptors = false
  @Option(help: "PEM file of the certificate, for tls.") var certificate = ""
  @Option(help: "PEM file of its key.") var key = ""

  package init() {}

  package func run() throws {
    var runtimeOptions = Runtime.Options(eventLoops: loops, connectionsMax: maxConnections)
    runtimeOptions.privateDescriptors = privateDescriptors
    let runtime = try Runtime(runtimeOptions)
    let group = try runtime.registry.group("all")
    var options = ConnectionOptions()
    if service == .tls {
      options.security = .tls(
        try TLSServer([TLSCertificate(file: certificate, keyFile: key)]))
    }
    let handler: any ConnectionHandler =
      switch service {
      case .http: HTTPServer(handler: HelloHandler())
      case .httpTasks: HTTPServer { _ in .text("hello\n") }
      case .webSocket: HTTPServer(handler: EchoUpgrade(nil))
      case .webSocketTasks:
        HTTPServer { _ in
          .webSocket(.withoutPings) { socket in
            for try await message in socket.messages { try await socket.send(message) }
          }
        }
      case .webSocketGroup: HTTPServer(handler: EchoUpgrade(group))
      case .tls: EchoHandler()
      }
    let listener = try waitFor { [options] in
      try await runtime.listen(on: .init("127.0.0.1", 0), options: options, handler: handler)
    }
    try FileHandle.standardOutput.write(
      contentsOf: Data("ready \(listener.address.port ?? 0)\n".utf8))
    while let line = readLine() {
      let words = line.split(separator: " ")
      guard words.count == 3, let number = Int(words[1]), let bytes = Int(words[2]) else {
        throw BenchError("a server doesn't know `\(line)`")
      }
      let payload = (0..<bytes).map { UInt8(ascii: "a") + UInt8((number + $0) % 26) }
      let began = monotonicNow()
      RoleOutput.say("sent \(began) \(group.broadcast(WebSocket.frame(payload)).members)")
    }
    try waitFor { await runtime.shutdown(within: .milliseconds(100)) }
  }
}

private final class HelloHandler: HTTPHandler {
  private let hello = HTTPResponse.text("hello\n")

  func received(_ request: HTTPRequestHead, _ exchange: HTTPExchange) { exchange.respond(hello) }
}

extension WebSocketOptions {
  /// The load expects no pings. A socket has what it needs for them, as usual.
  fileprivate static var withoutPings: WebSocketOptions {
    var options = WebSocketOptions()
    options.pingInterval = .seconds(86_400)
    return options
  }
}

private final class EchoUpgrade: HTTPHandler {
  private let echo: EchoSocket

  init(_ group: Registry.Group?) { echo = EchoSocket(group) }

  func received(_ request: HTTPRequestHead, _ exchange: HTTPExchange) {
    exchange.upgrade(.withoutPings, handler: echo)
  }
}

private final class EchoSocket: WebSocketHandler {
  private let group: Registry.Group?

  init(_ group: Registry.Group?) { self.group = group }

  func draining(_ socket: WebSocket) { socket.close(1001) }

  func opened(_ socket: WebSocket) {
    do {
      try group?.join(socket.connection)
    } catch {
      socket.close(1011, reason: "\(error)")
    }
  }

  func received(_ socket: WebSocket, text: RawSpan) { socket.send(text: text) }
  func received(_ socket: WebSocket, binary: RawSpan) { socket.send(binary: binary) }
}
