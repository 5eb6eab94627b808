import Aloft
import AloftEngine
import AloftSystem
import Synchronization

/// Single sends of a thread to 100 bounded mailboxes of a loop that is behind, as in the bench's
/// fourth scenario.
final class ThreadSends: Sendable {
  private final class Sink: Aloft.MailboxHandler {
    func received(_ mailbox: Mailbox, _ message: consuming Message) {}
  }

  private let loop: Aloft.EventLoop
  private let mailboxes: [Mailbox]
  private let isWarm = Atomic<Bool>(false)

  init(_ runtime: Runtime) async throws {
    var opened: [Mailbox] = []
    let sink = Sink()
    for _ in 0..<100 {
      opened.append(try await runtime.mailbox(.init(capacity: 8_192), handler: sink))
    }
    (loop, mailboxes) = (runtime.eventLoops[0], opened)
  }

  /// The first call also sends until the thread has its lane, or long enough to know that the
  /// system allows none.
  func run(_ count: Int) throws {
    if !isWarm.exchange(true, ordering: .relaxed) {
      for _ in 0..<3_000 {
        if try sendBurst(2_000) { break }
        usleep(10_000)
      }
      _ = try sendBurst(2_000)
    }
    _ = try sendBurst(count)
  }

  /// Holds the loop meanwhile, so that the count doesn't depend on who runs when. Returns whether
  /// the loop has a thread lane when it has handled the messages.
  private func sendBurst(_ count: Int) throws -> Bool {
    let (isHeld, isSent, hasLane) = (Future<Void>(), Future<Void>(), Future<Bool>())
    try loop.execute {
      isHeld.set(())
      isSent.wait()
    }
    isHeld.wait()
    let bytes: [UInt8] = Array(repeating: 7, count: 64)
    for _ in 0..<count / mailboxes.count {
      for mailbox in mailboxes {
        guard case .accepted = mailbox.send(bytes.span.bytes) else { fatalError("refused") }
      }
    }
    isSent.set(())
    try loop.execute { hasLane.set(AloftEngine.EventLoop.current?.threadLanes.count != 0) }
    return hasLane.wait()
  }
}
