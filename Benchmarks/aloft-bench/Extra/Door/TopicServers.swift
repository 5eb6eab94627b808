import AloftSystem
import BenchHarness
import BenchSupport
import Foundation

/// The processes that serve one topic, and its readers.
final class TopicServers {
  enum Kind: String { case aloft, nchan }

  static let eventBytes: Int = 100
  private static let module: String = "/usr/lib/nginx/modules/ngx_nchan_module.so"
  static var hasNchan: Bool { FileManager.default.fileExists(atPath: module) }

  let kind: Kind
  private(set) var bytesPerReader: Double = 0
  private let directory: ScratchDirectory
  private var servers: [Child] = []
  private var ports: [UInt16] = []
  private var readers: [RawRequest] = []
  private var published: Int = 0

  init(_ kind: Kind, readers count: Int, _ machine: Machine) throws {
    self.kind = kind
    directory = try ScratchDirectory()
    switch kind {
    case .aloft: try startNodes(connections: count + 100, machine)
    case .nchan: try startNchan(connections: 2 * count + 100, machine)
    }
    // What the first ones bring along is not of each.
    try addReaders(count / 10)
    try deliver()
    let before: Int = try ProcFS.memory(of: servers.map(\.pid)).anonymous
    try addReaders(count - count / 10)
    try deliver()
    let growth: Int = try ProcFS.memory(of: servers.map(\.pid)).anonymous - before
    bytesPerReader = Double(growth) / Double(count - count / 10)
  }

  func measure(events: Int) throws -> [Line] {
    let before: Double = try processorNs()
    for _ in 0..<events { try deliver() }
    let each: Double = try (processorNs() - before) / Double(events * readers.count)
    return [("server_cpu_us", each / 1_000, "us")]
  }

  func stop() {
    for server in servers { server.stop(grace: .zero) }
    readers = []
  }

  private func processorNs() throws -> Double {
    try servers.reduce(0) { try $0 + ProcFS.scheduling(of: $1.pid).running }
  }

  private func addReaders(_ count: Int) throws {
    for _ in 0..<count {
      let reader = try RawRequest(
        "GET /events HTTP/1.1\r\nhost: bench\r\naccept: text/event-stream\r\n\r\n",
        to: ports[readers.count % ports.count])
      // Both begin their streams with something that is no event.
      try reader.read(through: Array("\n\n".utf8))
      readers.append(reader)
    }
  }

  /// Publishes an event, and waits until each reader has it.
  private func deliver() throws {
    published += 1
    let event: String = "\(published)".padding(
      toLength: Self.eventBytes, withPad: "x", startingAt: 0)
    let request = try RawRequest(
      "POST /publish HTTP/1.1\r\nhost: bench\r\ncontent-length: \(Self.eventBytes)\r\n\r\n\(event)",
      to: ports[published % ports.count])
    try request.read(through: Array("HTTP/1.1 20".utf8))
    let expected: [UInt8] = Array("data: \(event)\n\n".utf8)
    for reader in readers { try reader.read(through: expected) }
  }

  private func startNodes(connections: Int, _ machine: Machine) throws {
    let first: UInt16 = try LoopbackPort.free(inARow: 3)
    for number in 0..<3 {
      let words: [String] = [
        "role-topic", "\(number)", "\(first)", directory.path, "\(connections)",
      ]
      let node = try Child(path: machine.executable, arguments: words, cpu: machine.serverCore)
      servers.append(node)
      ports.append(try node.readPort())
    }
  }

  private func startNchan(connections: Int, _ machine: Machine) throws {
    ports = [try LoopbackPort.free()]
    let configuration: String = """
      load_module \(Self.module);
      daemon off; master_process off; pid nginx.pid;
      events { worker_connections \(connections); }
      http {
        access_log off;
        server {
          listen 127.0.0.1:\(ports[0]);
          nchan_channel_id bench;
          nchan_message_buffer_length 4096;
          location /publish { nchan_publisher; }
          location /events { nchan_subscriber eventsource; nchan_subscriber_first_message newest; }
        }
      }
      """
    let path: String = directory.path + "/nginx.conf"
    try configuration.write(toFile: path, atomically: false, encoding: .utf8)
    let words: [String] = ["-e", "stderr", "-p", directory.path, "-c", path]
    servers = [try Child(path: "/usr/sbin/nginx", arguments: words, cpu: machine.serverCore)]
    try LoopbackPort.wait(for: ports[0], within: .seconds(10))
  }
}

/// A request on a blocking connection of its own.
private final class RawRequest {
  private let descriptor: Int32 = socket(AF_INET, Int32(SOCK_STREAM.rawValue) | O_CLOEXEC, 0)

  init(_ text: String, to port: UInt16) throws {
    var limit = timeval(tv_sec: 60, tv_usec: 0)
    setsockopt(descriptor, SOL_SOCKET, SO_RCVTIMEO, &limit, socklen_t(MemoryLayout<timeval>.size))
    var address = sockaddr_in()
    address.sin_family = sa_family_t(AF_INET)
    address.sin_port = port.bigEndian
    address.sin_addr.s_addr = INADDR_LOOPBACK.bigEndian
    let status: Int32 = withUnsafeBytes(of: address) {
      connect(descriptor, $0.assumingMemoryBound(to: sockaddr.self).baseAddress, UInt32($0.count))
    }
    let count: Int = text.utf8.count
    guard status == 0, send(descriptor, text, count, Int32(MSG_NOSIGNAL)) == count else {
      throw BenchError("no request to port \(port): \(String(cString: strerror(errno)))")
    }
  }

  deinit { close(descriptor) }

  /// Reads until these bytes have come, within the next 512, and forgets what has come with them.
  func read(through expected: [UInt8]) throws {
    try withUnsafeTemporaryAllocation(byteCount: 513, alignment: 1) { buffer in
      guard let start = buffer.baseAddress else { return }
      var length: Int = 0
      repeat {
        let count: Int = length < 512 ? recv(descriptor, start + length, 512 - length, 0) : 0
        guard count > 0 else {
          let got = String(decoding: buffer[..<length], as: UTF8.self)
          throw BenchError("a client of the topic lacks what it waits for, and has got `\(got)`")
        }
        length += count
        buffer[length] = 0
      } while strstr(start, expected + [0]) == nil
    }
  }
}
