import Aloft
import AloftSystem
import InstructionMarks

/// Counts that need the real allocator and the real kernel, and so run without Valgrind.
enum MemoryCosts {
  private final class Sink: MailboxHandler {
    func received(_ mailbox: Mailbox, _ message: consuming Message) {}
  }

  private static let waits: Int = 10_000
  private static let messages: Int = 32_000

  /// Prints a name and a figure on each line.
  static func printAll() async throws {
    let runtime = try Runtime(.init(eventLoops: 2, connectionsMax: 64))
    print("wait-on-loop", try await bytesKeptByWait(on: runtime.eventLoops[0].executor))
    print("wait-off-loop", try await bytesKeptByWait(on: nil))
    let mappedBefore: Int = residentBytes()
    // The cache of slabs expires by the clock, so a round that is held up counts more.
    let rounds: [Double] = (0..<3).map { _ in
      faultsOfMessage(threads: 1) { _ in try keepQueueFull() }
    }
    print("backlog", rounds.reduce(.infinity, min))
    print("backlog-kept", try await mebibytesKept(above: mappedBefore))
    print("packs", try await faultsOfPack(runtime))
    await runtime.shutdown(within: .zero)
  }

  private static func bytesKeptByWait(on executor: (any TaskExecutor)?) async throws -> Double {
    try await withTaskExecutorPreference(executor) {
      try await Operation.passBackAndForth(waits: waits / 10)
      let before: Int = instruction_marks_heap_bytes()
      try await Operation.passBackAndForth(waits: waits)
      return Double(max(0, instruction_marks_heap_bytes() - before)) / Double(waits)
    }
  }

  /// The queue holds 8 MiB, which is twice the size at which a thread's pool is replaced.
  private static func keepQueueFull() throws {
    let queue = try Queue(.init(capacity: 1_024))
    let bytes: [UInt8] = Array(repeating: 1, count: 4_096)
    for number in 0..<messages {
      if number >= 1_024 { _ = queue.tryPop() }
      let result: SendResult = queue.tryPush(bytes)
      precondition(result == .accepted, "the queue has refused a message")
    }
  }

  /// Waits until the memory has gone back, for long enough that a busy machine doesn't matter.
  private static func mebibytesKept(above before: Int) async throws -> Int {
    for _ in 0..<300 where residentBytes() - before >= 2 << 20 {
      try await Task.sleep(for: .milliseconds(100))
    }
    return max(0, residentBytes() - before) >> 20
  }

  private static func residentBytes() -> Int {
    let file: Int32 = open("/proc/self/statm", O_RDONLY)
    defer { close(file) }
    let text = String(unsafeUninitializedCapacity: 256) { read(file, $0.baseAddress, $0.count) }
    return Int(text.split(separator: " ")[1])! * Int(getpagesize())
  }

  /// 100 threads take turns at two senders, and send packs of 16 KiB to 100 mailboxes.
  private static func faultsOfPack(_ runtime: Runtime) async throws -> Double {
    var opened: [Mailbox] = []
    for _ in 0..<100 {
      opened.append(try await runtime.mailbox(.init(capacity: 1), handler: Sink()))
    }
    let senders: [Locked<MailboxSender>] = (0..<2).map { _ in Locked(runtime.makeSender()) }
    let pack: [UInt8] = Array(repeating: 1, count: 16 << 10)
    return faultsOfMessage(threads: 100) { [mailboxes = opened] thread in
      for first in stride(from: thread, to: thread + messages / 100, by: 16) {
        try senders[thread % 2].withLock { [pack] sender in
          Result {
            for index in first..<first + 16 {
              let message: Message = sender.makeMessage(copying: pack.span.bytes)
              try sender.send(message, to: mailboxes[index % 100], within: .seconds(60))
            }
            try sender.flush(within: .seconds(60))
          }
        }.get()
      }
    }
  }

  private static func faultsOfMessage(
    threads: Int, _ send: @escaping @Sendable (_ thread: Int) throws -> Void
  ) -> Double {
    let before: Int = instruction_marks_page_faults()
    let ends: [Future<Void>] = (0..<threads).map { thread in
      let end = Future<Void>()
      let status: Int32 = startThread {
        do { end.set(try send(thread)) } catch { fatalError("\(error)") }
      }
      precondition(status == 0, "the system has no thread left")
      return end
    }
    for end in ends { end.wait() }
    return Double(instruction_marks_page_faults() - before) / Double(messages)
  }
}
