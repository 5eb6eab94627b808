import Aloft
import AloftHTTP
import Foundation
import Glibc
import RuntimeSupport
import TestSupport
import Testing

/// Drawn server programs are shut down at a random moment. With ample time they lose nothing. With
/// a short limit, each answer that is cut off ends with a reset and is counted in the report, so
/// none looks complete. A seed fixes the program, but not the order of its threads.
@Suite(.timeLimit(.minutes(10))) struct DrawnServerTests {
  /// What a client has got.
  private struct Received: Sendable {
    var body: [UInt8] = []
    /// Whether the protocol has marked the answer's end: by the last chunk, or by an orderly close
    /// frame. Nil for a protocol without such a mark.
    var hasEndMark: Bool?
    /// 0 after an orderly end of the connection.
    var errno: Int32 = 0
  }

  /// A client with a blocking socket, on a thread of its own.
  private struct Reader: Sendable {
    let front: DrawnServer.Front
    /// HTTP/1.0 has no chunks, so only the end of the connection ends its body.
    let isHTTP10: Bool
    let pauseUs: UInt32

    private static let headEnd: [UInt8] = Array("\r\n\r\n".utf8)

    private var request: String {
      let head: String =
        front.isWebSocket
        ? SocketStories.Peer.request + "|"
        : "GET / HTTP/1.\(isHTTP10 ? 0 : 1)|host: a|connection: close||"
      return front.isHTTP || front.isWebSocket ? head.replacing("|", with: "\r\n") : "?"
    }

    func ask(_ client: PlainClient) -> Received {
      defer { client.close() }
      _ = client.send(request)
      var bytes: [UInt8] = []
      var hasAsked: Bool = !front.isWebSocket
      // The kernel reports a reset once, and a send may be the call that gets it.
      var sendErrno: Int32 = 0
      while true {
        let (more, errno): ([UInt8], Int32) = client.receiveBytes()
        guard !more.isEmpty else { return decode(bytes, errno: errno == 0 ? sendErrno : errno) }
        bytes += more
        if !hasAsked, bytes.firstRange(of: Self.headEnd) != nil {
          hasAsked = true
          _ = client.send(bytes: [0x81, 0x81, 0, 0, 0, 0, UInt8(ascii: "?")])
        }
        if front.isWebSocket, Self.endsWithCloseFrame(bytes),
          !client.send(bytes: [0x88, 0x80, 0, 0, 0, 0])
        {
          sendErrno = Glibc.errno
        }
        if pauseUs > 0 { usleep(pauseUs) }
      }
    }

    /// The answers consist of letters, so none has such a header.
    private static func endsWithCloseFrame(_ bytes: [UInt8]) -> Bool {
      (0...125).contains { (length: UInt8) in
        bytes.suffix(Int(length) + 2).starts(with: [0x88, length])
      }
    }

    private func decode(_ bytes: [UInt8], errno: Int32) -> Received {
      guard front.isHTTP || front.isWebSocket else { return Received(body: bytes, errno: errno) }
      var rest: ArraySlice<UInt8> = bytes[(bytes.firstRange(of: Self.headEnd)?.upperBound ?? 0)...]
      if front.isHTTP, isHTTP10 { return Received(body: Array(rest), errno: errno) }
      var result: Received = Received(hasEndMark: false, errno: errno)
      while front.isHTTP ? takeChunk(&rest, into: &result) : takeFrame(&rest, into: &result) {}
      return result
    }

    private func takeChunk(_ rest: inout ArraySlice<UInt8>, into result: inout Received) -> Bool {
      guard let end: Int = rest.firstIndex(of: UInt8(ascii: "\r")),
        let count: Int = Int(String(decoding: rest[..<end], as: UTF8.self), radix: 16)
      else { return false }
      result.hasEndMark = count == 0
      rest = rest[end...].dropFirst(2)
      result.body += rest.prefix(count)
      rest = rest.dropFirst(count + 2)
      return count > 0
    }

    private func takeFrame(_ rest: inout ArraySlice<UInt8>, into result: inout Received) -> Bool {
      guard let kind: UInt8 = rest.popFirst(), let short: UInt8 = rest.popFirst() else {
        return false
      }
      let lengthBytes: Int = short == 126 ? 2 : short == 127 ? 8 : 0
      let count: Int = lengthBytes == 0 ? Int(short) : Self.number(rest.prefix(lengthBytes))
      let payload: ArraySlice<UInt8> = rest.dropFirst(lengthBytes).prefix(count)
      rest = rest.dropFirst(lengthBytes + count)
      if kind == 0x82 { result.body += payload }
      if kind == 0x88 {
        result.hasEndMark = [1_000, 1_001].contains(Self.number(payload.prefix(2)))
      }
      return kind != 0x88
    }

    private static func number(_ bytes: ArraySlice<UInt8>) -> Int {
      bytes.reduce(0) { $0 << 8 | Int($1) }
    }
  }

  @Test(arguments: DrawnServer.Front.allCases) func shutdown(front: DrawnServer.Front) async throws
  {
    try await Runtime.with(.init(eventLoops: 1)) { elsewhere in
      for seed in 0..<testSize(20, long: 600) { try await run(front, seed: seed, elsewhere) }
    }
  }

  /// - Parameter elsewhere: the runtime of the upstream, which the shutdown doesn't concern.
  private func run(_ front: DrawnServer.Front, seed: Int, _ elsewhere: Runtime) async throws {
    let frontIndex: Int = DrawnServer.Front.allCases.firstIndex(of: front) ?? 0
    var dice: SeededRandom = SeededRandom(seed: UInt64(seed << 8 | frontIndex))
    let plan: DrawnServer.Plan = DrawnServer.Plan(front, seed: seed, &dice)
    let upstream: Listener = try await elsewhere.listen(on: .init("127.0.0.1", 0)) { relay in
      try await plan.produce { try await relay.write($0) }
    }
    var options: Runtime.Options = .init(eventLoops: 1 + dice.below(2))
    // A writer that is cut off fails.
    options.onUncaughtError = { if plan.hasAmpleTime { Issue.record("seed \(seed): \($0)") } }
    let runtime: Runtime = try Runtime(options)
    runtime.logShutdown { _ in }
    let server: DrawnServer = DrawnServer(plan, in: runtime, upstream: upstream.address)
    let listener: Listener = try await server.listen()

    let results: Guarded<[Received]> = .init([])
    let clientCount: Int = 1 + dice.below(3)
    for _ in 0..<clientCount {
      let reader: Reader = Reader(
        front: front, isHTTP10: dice.below(3) == 0, pauseUs: [0, 0, 1_000][dice.below(3)])
      let client: PlainClient = try PlainClient(listener.address, profile: plan.profile)
      Thread.detachNewThread {
        let result: Received = reader.ask(client)
        results.with { $0.append(result) }
      }
    }
    try await until("the answers begin") { server.begunCount.now == clientCount }
    try await Task.sleep(for: .milliseconds([0, 0, 5, 30][dice.below(4)]))
    let shortMs: Int = [0, 10, 40, 100][dice.below(4)]
    await runtime.shutdown(within: plan.hasAmpleTime ? .seconds(60) : .milliseconds(shortMs))
    try await until("the clients end") { results.now.count == clientCount }
    withExtendedLifetime(listener) {}
    await upstream.close()
    let story: Comment = "seed \(seed), short limit \(shortMs) ms: \(plan)"
    judge(results.now, of: plan, try #require(runtime.shutdownReport), story)
  }

  private func judge(
    _ results: [Received], of plan: DrawnServer.Plan, _ report: ShutdownReport, _ story: Comment
  ) {
    let answer: [UInt8] = plan.answer
    var cutCount: Int = 0
    for result in results {
      // Named values keep the bytes out of a failure's text.
      let isIntact: Bool = answer.starts(with: result.body)
      let missingBytes: Int = answer.count - result.body.count
      let (errno, hasEndMark): (Int32, Bool?) = (result.errno, result.hasEndMark)
      #expect(isIntact, story)
      if plan.hasAmpleTime {
        #expect(missingBytes == 0 && errno == 0 && hasEndMark != false, story)
      } else if missingBytes > 0 {
        cutCount += 1
        #expect(errno == ECONNRESET && hasEndMark != true, story)
      }
    }
    #expect(report.connections >= cutCount, story)
    if plan.hasAmpleTime { #expect(report.isClean, story) }
  }
}
