import Aloft
import Glibc

/// One use of the public API with 64 bytes, on one event loop. Its count includes the receiver.
enum Operation: String, CaseIterable {
  case call
  case callAsync = "call-async"
  case callName = "call-name"
  case worker
  case asyncWorker = "async-worker"
  case sendWithin = "send-within"
  case threadSend = "thread-send"
  case inbox
  case queue
  case queueWait = "queue-wait"
  case withLease = "with-lease"
  case withAsyncLease = "with-lease-async"
  case tryLease = "try-lease"
  case echoAsync = "echo-async"
  case framesAsync = "frames-async"

  /// Runs the operation so many times.
  typealias Work = @Sendable (Int) async throws -> Void

  private static let burst: Int = 50

  /// An echo's client blocks a thread of its own.
  var isOnLoop: Bool { self != .echoAsync && self != .framesAsync && self != .threadSend }

  func prepare(_ runtime: Runtime) async throws -> Work {
    let bytes: [UInt8] = Array(repeating: 7, count: 64)
    let countdown = Countdown()
    switch self {
    case .call, .callAsync:
      let mailbox: Mailbox = try await addWorker(to: runtime, nil)
      return { for _ in 0..<$0 { _ = try await mailbox.call(Message(copying: bytes)) } }
    case .callName:
      let registry: Registry = runtime.registry
      try registry.register("prices", try await addWorker(to: runtime, nil))
      return {
        for _ in 0..<$0 { _ = try await registry.call(Message(copying: bytes), to: "prices") }
      }
    case .worker, .asyncWorker:
      return Self.bursts(of: bytes, to: try await addWorker(to: runtime, countdown), countdown)
    case .sendWithin:
      let mailbox: Mailbox = try await addWorker(to: runtime, countdown)
      return { count in
        for _ in 0..<count / Self.burst {
          for _ in 0..<Self.burst {
            try await mailbox.send(Message(copying: bytes), within: .seconds(5))
          }
          await countdown.wait(for: Self.burst)
        }
      }
    case .threadSend:
      let sends: ThreadSends = try await ThreadSends(runtime)
      return { try sends.run($0) }
    case .inbox:
      let inbox: AsyncMailbox = try await runtime.mailbox()
      Task(executorPreference: inbox.eventLoop.executor) {
        while await inbox.next() != nil { countdown.count() }
      }
      return Self.bursts(of: bytes, to: inbox.mailbox, countdown)
    case .queue:
      let queue = try Queue()
      return { count in
        for _ in 0..<count {
          try await queue.push(Message(copying: bytes))
          _ = try await queue.pop()
        }
      }
    case .queueWait: return { try await Self.passBackAndForth(waits: $0) }
    case .withLease, .withAsyncLease, .tryLease: return try leases(runtime)
    case .echoAsync: return try await Self.echo(bytes, runtime, framesPerWrite: 1)
    case .framesAsync: return try await Self.echo(bytes, runtime, framesPerWrite: 16)
    }
  }

  private func leases(_ runtime: Runtime) throws -> Work {
    guard self != .withAsyncLease else {
      let pool = try Pool(runtime, size: 16) { 1 }
      return { for _ in 0..<$0 { _ = try await pool.withLease { each async in each } } }
    }
    let pool = try Pool(runtime, size: 16) { Countdown() }
    guard self == .tryLease else {
      return { for _ in 0..<$0 { _ = try await pool.withLease { $0.isOver } } }
    }
    return { count in
      for _ in 0..<count {
        guard let lease = pool.tryLease() else {
          // `tryLease` opens nothing.
          try await pool.withLease { _ in }
          continue
        }
        precondition(lease.resource.isOver, "the resource was used")
        try lease.end()
      }
    }
  }

  /// Two tasks pass one message between two queues, so each pop waits, with a time limit.
  static func passBackAndForth(waits: Int) async throws {
    let queues: [Queue] = [try Queue(.init(capacity: 2)), try Queue(.init(capacity: 2))]
    _ = queues[0].tryPush([7])
    try await withThrowingDiscardingTaskGroup { tasks in
      for (source, target) in zip(queues, queues.reversed()) {
        tasks.addTask {
          for _ in 0..<waits / 2 {
            guard let message = try await source.pop(within: .seconds(60)) else { continue }
            _ = target.tryPush(message)
          }
        }
      }
    }
  }

  /// The worker counts its messages, or without a countdown it replies to them.
  private func addWorker(to runtime: Runtime, _ countdown: Countdown?) async throws -> Mailbox {
    let supervisor: Supervisor = try await runtime.supervise()
    let worker: Worker =
      self == .callAsync || self == .asyncWorker
      ? try await supervisor.addWorker { AwaitingHandler(countdown) }
      : try await supervisor.addWorker { PlainHandler(countdown) }
    return worker.mailbox!
  }

  private static func bursts(of bytes: [UInt8], to mailbox: Mailbox, _ done: Countdown) -> Work {
    { count in
      for _ in 0..<count / burst {
        for _ in 0..<burst { mailbox.send(bytes) }
        await done.wait(for: burst)
      }
    }
  }

  /// README's server, which has framing if several frames come in one write.
  private static func echo(
    _ bytes: [UInt8], _ runtime: Runtime, framesPerWrite: Int
  ) async throws -> Work {
    var options = ConnectionOptions()
    if framesPerWrite > 1 { options.framing = .lengthPrefixed(max: 64) }
    let listener: Listener = try await runtime.listen(on: .init("127.0.0.1", 0), options: options) {
      for try await message in $0.messages { try await $0.write(message) }
    }
    let client: Int32 = socket(AF_INET, Int32(SOCK_STREAM.rawValue), 0)
    var address = sockaddr_in()
    address.sin_family = sa_family_t(AF_INET)
    address.sin_port = listener.address.port!.bigEndian
    address.sin_addr.s_addr = UInt32(0x7F00_0001).bigEndian
    let status: Int32 = withUnsafeBytes(of: address) {
      connect(client, $0.assumingMemoryBound(to: sockaddr.self).baseAddress, socklen_t($0.count))
    }
    precondition(status == 0, "the client can't connect")
    let frames: [UInt8] = repeatElement([0, 0, 0, 64] + bytes, count: framesPerWrite).flatMap { $0 }
    return { count in
      var answer: [UInt8] = Array(repeating: 0, count: frames.count)
      for _ in 0..<count / framesPerWrite {
        let written: Int = write(client, frames, frames.count)
        let read: Int = recv(client, &answer, frames.count, Int32(MSG_WAITALL))
        precondition(written == frames.count && read == written, "the echo has broken off")
      }
      precondition(answer == frames, "the echo differs")
    }
  }
}

/// Lets a task wait until a number of messages is handled.
private final class Countdown: @unchecked Sendable {
  // @unchecked: one loop alone uses it.
  @exclusivity(unchecked) private var left: Int = 0
  @exclusivity(unchecked) private var waiter: UnsafeContinuation<Void, Never>?

  var isOver: Bool { left == 0 }

  func count() {
    left -= 1
    if left == 0 { waiter.take()?.resume() }
  }

  nonisolated(nonsending) func wait(for messages: Int) async {
    left += messages
    if left > 0 { await withUnsafeContinuation { waiter = $0 } }
  }
}

private final class PlainHandler: WorkerHandler {
  private let countdown: Countdown?

  init(_ countdown: Countdown?) { self.countdown = countdown }

  func received(_ worker: Worker, _ message: consuming Message) {
    if let countdown { countdown.count() } else { message.reply(message.bytes) }
  }
}

private final class AwaitingHandler: AsyncWorkerHandler {
  private let countdown: Countdown?

  init(_ countdown: Countdown?) { self.countdown = countdown }

  func received(_ worker: Worker, _ message: consuming Message) async {
    if let countdown { countdown.count() } else { message.reply(message.bytes) }
  }
}
