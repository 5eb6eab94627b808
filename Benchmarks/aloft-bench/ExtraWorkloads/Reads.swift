import Aloft
import BenchCoreWorkloads
import BenchHarness
import BenchSupport
import Glibc
import Synchronization

/// What a message costs who reads it: one who is told of it by a callback, and one who awaits it in
/// a task, where it lies or as an array. A plain socket sends framed messages, either each when the
/// last was read, so that the reader has to be woken for it, or as many as go. The time is that of
/// the reader's event loop on its processor, the system's part of it included: the sender's is not
/// in it.
package struct ReadsScenario: Scenario {
  package static let id = "reads"
  package static let title = "Callbacks and async"

  package init() {}

  private enum Reader: String, CaseIterable { case callback, async, array }

  package func run(_ context: RunContext) throws -> [Figure] {
    let shapes = [
      (config: "bytes=64 one-at-a-time", batch: 1, count: context.size(10_000, quick: 1_000)),
      (config: "bytes=64 stream", batch: 1_024, count: context.size(2_048_000, quick: 204_800)),
    ]
    return try measureEach(shapes, name: \.config) { shape in
      context.progress.step("\(Self.id) \(shape.config)")
      var times: [Reader: [Double]] = [:]
      for round in 0..<context.size(9, quick: 3) {
        // Each goes first as often as the last.
        for reader in round % 2 == 0 ? Reader.allCases : Reader.allCases.reversed() {
          times[reader, default: []].append(
            try waitFor { try await Self.nanoseconds(reader, shape.count, by: shape.batch) })
        }
      }
      func ratio(_ reader: Reader) -> Double {
        Quantiles.median(zip(times[reader]!, times[.callback]!).map { $0 / $1 })
      }
      let costs = Reader.allCases.map { ("\($0)_ns", Quantiles.median(times[$0]!), "ns") }
      let ratios = [
        ("async_to_callback", ratio(.async), "x"), ("array_to_callback", ratio(.array), "x"),
      ]
      return (costs + ratios).map {
        figure(context, system: "aloft", config: shape.config, $0.0, $0.1, $0.2)
      }
    }
  }

  /// Of the reader's loop, for a message.
  private static func nanoseconds(
    _ reader: Reader, _ count: Int, by batch: Int
  ) async throws -> Double {
    let runtime = try Runtime.measured(.init(eventLoops: 1, connectionsMax: 64))
    let tally = Tally()
    var options = ConnectionOptions()
    options.framing = .lengthPrefixed(max: Sender.bytes)
    let address = SocketAddress("127.0.0.1", 0)
    let listener =
      switch reader {
      case .callback: try await runtime.listen(on: address, options: options, handler: tally)
      case .async:
        try await runtime.listen(on: address, options: options) { connection in
          while let count = try await connection.withNextMessage({ $0.byteCount }) {
            tally.add(count)
          }
        }
      case .array:
        try await runtime.listen(on: address, options: options) { connection in
          for try await message in connection.messages { tally.add(message.count) }
        }
      }
    let sender = try Sender(port: listener.address.port!)
    // What is done once is not a message's.
    try sender.send(batch * 4, by: batch, tally)
    let begin = try await runtime.eventLoops[0].run { threadTime() }
    try sender.send(count, by: batch, tally)
    let end = try await runtime.eventLoops[0].run { threadTime() }
    await runtime.shutdown(within: .zero)
    return Double(end - begin) / Double(count)
  }

  private static func threadTime() -> UInt64 {
    var time = timespec()
    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time)
    return UInt64(time.tv_sec) * 1_000_000_000 + UInt64(time.tv_nsec)
  }
}

/// What has been read, which the sender watches.
private final class Tally: ConnectionHandler {
  let bytes = Atomic<Int>(0)

  func add(_ count: Int) {
    // One writer: no need for an addition that others can't come between.
    bytes.store(bytes.load(ordering: .relaxed) + count, ordering: .releasing)
  }

  func received(_ connection: Connection, _ bytes: RawSpan) { add(bytes.byteCount) }
}

/// A blocking socket that sends frames.
private final class Sender {
  static let bytes = 64
  private static let frame = [0, 0, 0, UInt8(bytes)] + [UInt8](repeating: 7, count: bytes)
  private let descriptor: Int32

  init(port: UInt16) throws {
    descriptor = socket(AF_INET, Int32(SOCK_STREAM.rawValue), 0)
    var address = sockaddr_in()
    address.sin_family = sa_family_t(AF_INET)
    address.sin_port = port.bigEndian
    address.sin_addr.s_addr = UInt32(0x7F00_0001).bigEndian
    let status = withUnsafePointer(to: &address) {
      $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
        connect(descriptor, $0, socklen_t(MemoryLayout<sockaddr_in>.size))
      }
    }
    guard status == 0 else { throw BenchError("connect: errno \(errno)") }
    var yes: Int32 = 1
    setsockopt(descriptor, Int32(IPPROTO_TCP), TCP_NODELAY, &yes, 4)
  }

  deinit { close(descriptor) }

  /// Returns when the last was read. One by one, it waits for each.
  func send(_ count: Int, by batch: Int, _ tally: Tally) throws {
    let frames = Array(repeatElement(Self.frame, count: batch).joined())
    let end = tally.bytes.load(ordering: .acquiring) + count * Self.bytes
    var due = end - count * Self.bytes
    let deadline = ContinuousClock.now + .seconds(60)
    while due < end {
      var sent = 0
      while sent < frames.count {
        let more = frames.withUnsafeBytes {
          Glibc.send(descriptor, $0.baseAddress! + sent, $0.count - sent, Int32(MSG_NOSIGNAL))
        }
        guard more > 0 else { throw BenchError("send: errno \(errno)") }
        sent += more
      }
      due += batch * Self.bytes
      guard batch == 1 || due == end else { continue }
      while tally.bytes.load(ordering: .acquiring) < due {
        guard ContinuousClock.now < deadline else { throw BenchError("messages were not read") }
      }
    }
  }
}
