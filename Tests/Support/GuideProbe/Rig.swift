import Aloft
import AloftNode
import Glibc

/// Does an operation so many times.
typealias Work = @Sendable (_ count: Int) async throws -> Void

/// The runtimes of one case, each with one loop, and the ways to load them.
struct Rig: Sendable {
  static let payload: [UInt8] = Array(repeating: 97, count: 64)
  static let durable = SessionOptions(durability: .durable)
  /// So many share each write to the disk.
  static let callerCount: Int = 50

  let runtime: Runtime
  /// For a second node.
  let peer: Runtime
  private let name: String

  init(_ name: String) throws {
    var options = Runtime.Options(eventLoops: 1, connectionsMax: 256)
    options.busyPoll = .zero
    (self.name, runtime, peer) = (name, try Runtime(options), try Runtime(options))
  }

  var loop: EventLoop { runtime.eventLoops[0] }

  func join(timing: NodeOptions.Timing = .relaxed) async throws -> Node {
    try await runtime.join(options(name, timing))
  }

  func joinPeer(to node: Node) async throws -> Node {
    var options: NodeOptions = options(name + "-peer", .relaxed)
    options.seeds = [await node.address]
    return try await peer.join(options)
  }

  private func options(_ name: String, _ timing: NodeOptions.Timing) -> NodeOptions {
    var options = NodeOptions(name: name, keys: [Array("the key of this probe".utf8)], data: name)
    options.listen = SocketAddress("127.0.0.1", 0)
    options.timing = timing
    return options
  }

  /// Tasks on the loop, which share the count.
  func callers(
    _ work: @escaping @Sendable (_ caller: Int, _ count: Int) async throws -> Void
  ) -> Work {
    { count in
      try await withThrowingDiscardingTaskGroup { group in
        for caller in 0..<Self.callerCount {
          group.addTask(executorPreference: loop.executor) {
            try await work(caller, count / Self.callerCount)
          }
        }
      }
    }
  }

  /// A blocking client that repeats a request. Each answer must begin with `answer`, and the first
  /// must contain `text`.
  func client(
    of listener: Listener, greeting: String? = nil, _ request: [UInt8], answer: [UInt8],
    containing text: String? = nil
  ) -> Work {
    let descriptor: Int32 = socket(AF_INET, Int32(SOCK_STREAM.rawValue), 0)
    var address = sockaddr_in()
    address.sin_family = sa_family_t(AF_INET)
    address.sin_port = (listener.address.port ?? 0).bigEndian
    address.sin_addr.s_addr = UInt32(0x7F00_0001).bigEndian
    let status: Int32 = withUnsafeBytes(of: address) {
      connect(descriptor, $0.assumingMemoryBound(to: sockaddr.self).baseAddress, 16)
    }
    precondition(status == 0, "the listener takes no connection")
    if let greeting { Self.ask(descriptor, Array(greeting.utf8), Array("HTTP/1.1 101".utf8), 1) }
    if let text {
      let first = String(decoding: Self.ask(descriptor, request, answer, 1), as: UTF8.self)
      precondition(first.contains(text), "another answer: \(first)")
    }
    return { count in
      withExtendedLifetime(listener) { _ = Self.ask(descriptor, request, answer, count) }
    }
  }

  /// The same through `openssl s_client`, whose half of TLS isn't counted. It ends with the server.
  func tlsClient(of listener: Listener, _ request: [UInt8], answer: [UInt8]) -> Work {
    var ends: [Int32] = [0, 0]
    var actions = posix_spawn_file_actions_t()
    guard socketpair(AF_UNIX, Int32(SOCK_STREAM.rawValue), 0, &ends) == 0,
      posix_spawn_file_actions_init(&actions) == 0
    else { fatalError("no socket for the client") }
    for stream in Int32(0)...1 { posix_spawn_file_actions_adddup2(&actions, ends[1], stream) }
    let command: String =
      "exec openssl s_client -quiet -verify_quiet -CAfile fullchain.pem "
      + "-connect \(listener.address)"
    let words: [UnsafeMutablePointer<CChar>?] = [strdup("sh"), strdup("-c"), strdup(command), nil]
    let status: Int32 = posix_spawn(nil, "/bin/sh", &actions, nil, words, environ)
    precondition(status == 0, "the client can't be started")
    close(ends[1])
    return { [descriptor = ends[0]] count in
      withExtendedLifetime(listener) { _ = Self.ask(descriptor, request, answer, count) }
    }
  }

  /// Returns a buffer that begins with the last answer.
  @discardableResult
  private static func ask(
    _ descriptor: Int32, _ request: [UInt8], _ answer: [UInt8], _ count: Int
  ) -> [UInt8] {
    var room: [UInt8] = Array(repeating: 0, count: 4_096)
    for _ in 0..<count {
      guard write(descriptor, request, request.count) == request.count,
        read(descriptor, &room, 4_096) >= answer.count, memcmp(room, answer, answer.count) == 0
      else { fatalError("another answer: \(String(decoding: room.prefix(200), as: UTF8.self))") }
    }
    return room
  }
}
