import Aloft
import BenchSupport
import Glibc
import Synchronization

/// The shape of one run.
package struct QueueShape: Sendable {
  package var loops = 2
  package var receivers = 100
  package var producers = 2
  package var messages = 10_000_000
  /// Of each mailbox.
  package var capacity = 8_192
  /// Messages sent to one loop and not yet handled, at most: a producer beyond it waits, so that
  /// nothing need be refused.
  package var window = 8_192
  /// Messages that a loop's producers send before the loop sees to something else.
  var burst = 512
  /// One in so many carries the time.
  var timedOneIn = 1_024

  package init() {}
}

func queueClock() -> UInt64 {
  var time = timespec()
  clock_gettime(CLOCK_MONOTONIC, &time)
  return UInt64(time.tv_sec) * 1_000_000_000 + UInt64(time.tv_nsec)
}

/// The time, and the processor time that the process has used, in nanoseconds.
struct QueueInstant {
  let time: UInt64 = queueClock()
  let used: UInt64 = UInt64(clock()) * 1_000
}

/// What is sent, 64 bytes: from whom to whom, the how-manieth from the one to the other, and when,
/// if it is timed.
typealias QueuePayload = (UInt64, UInt64, UInt64, UInt64, UInt64, UInt64, UInt64, UInt64)

/// A producer that rests without room for more messages, so that it takes no core from others.
protocol QueueResting: AnyObject {
  /// Called by a loop that has handled messages: lets it go on if it rests and has room.
  func goOnIfRoom()
}

/// Receives on one loop, for all its mailboxes: holds every message against what must come next.
final class QueueReceiver: MailboxHandler, @unchecked Sendable {
  // @unchecked: one loop alone calls; read when all is over.
  private let producers: Int
  /// The next number from each producer to each receiver.
  private let expected: UnsafeMutablePointer<UInt64>
  /// Handled of each producer, and by the loop in all.
  let handledFrom: [UnsafeMutablePointer<Atomic<Int>>]
  let published = unsharedCounter()
  private let fromThreads: Bool
  /// Producers that may rest until messages are handled.
  var resting: [any QueueResting] = []
  @exclusivity(unchecked) private(set) var handled = 0
  /// A job will publish `handled`.
  @exclusivity(unchecked) private var isDue = false
  private let loop: EventLoop
  private(set) var outOfOrder = 0
  private(set) var duplicated = 0
  private(set) var latencies: [UInt64] = []

  init(_ shape: QueueShape, on loop: EventLoop, fromThreads: Bool) {
    self.loop = loop
    producers = shape.producers
    self.fromThreads = fromThreads
    handledFrom = (0..<shape.producers).map { _ in unsharedCounter() }
    expected = .allocate(capacity: shape.receivers * producers)
    expected.initialize(repeating: 0, count: shape.receivers * producers)
    latencies.reserveCapacity(shape.messages / shape.timedOneIn + 1_024)
  }

  deinit {
    expected.deallocate()
    published.deallocate()
    for counter in handledFrom { counter.deallocate() }
  }

  func received(_ mailbox: Mailbox, _ message: consuming Message) throws {}

  func received(_ batch: inout MailboxBatch) throws {
    let receiver = Int(batch.context)
    let row = expected + receiver * producers
    let (producers, fromThreads) = (producers, fromThreads)
    var count = 0
    handledFrom.withUnsafeBufferPointer { handledFrom in
      while let message = batch.next() {
        guard message.count == MemoryLayout<QueueRecord>.size else {
          count &+= message.withUnsafeBytes { check(pack: $0, to: receiver, row) }
          continue
        }
        count &+= 1
        let record = message.withUnsafeBytes { $0.load(as: QueueRecord.self) }
        let sender = check(record, to: receiver, row, producers)
        // A loop's producers are held back by the loop's count, threads each by their own.
        if fromThreads, sender < producers {
          let counter = handledFrom[sender]
          counter.pointee.store(
            counter.pointee.load(ordering: .relaxed) &+ 1, ordering: .relaxed)
        }
      }
    }
    handled &+= count
    // Once for a round of mailboxes: looking at a hundred producers costs more than a batch.
    if isDue { return }
    isDue = true
    try loop.execute { self.publish() }
  }

  /// Returns the number of its records.
  @inline(never)
  private func check(
    pack: UnsafeRawBufferPointer, to receiver: Int, _ row: UnsafeMutablePointer<UInt64>
  ) -> Int {
    let records = pack.assumingMemoryBound(to: QueueRecord.self)
    let producers = producers
    for record in records { check(record, to: receiver, row, producers) }
    return records.count
  }

  /// Returns its sender.
  @inline(__always) @discardableResult
  private func check(
    _ record: QueueRecord, to receiver: Int, _ row: UnsafeMutablePointer<UInt64>, _ producers: Int
  ) -> Int {
    let sender = Int(truncatingIfNeeded: record.route & 0xFFFF_FFFF)
    if record.sentAt != 0 { latencies.append(queueClock() &- record.sentAt) }
    if Int(truncatingIfNeeded: record.route &>> 32) != receiver || sender >= producers {
      outOfOrder &+= 1
    } else if row[sender] == record.sequence {
      row[sender] = record.sequence &+ 1
    } else {
      note(row + sender, record.sequence)
    }
    return sender
  }

  private func publish() {
    isDue = false
    published.pointee.store(handled, ordering: .releasing)
    atomicMemoryFence(ordering: .sequentiallyConsistent)
    for producer in resting { producer.goOnIfRoom() }
  }

  @inline(never)
  private func note(_ next: UnsafeMutablePointer<UInt64>, _ sequence: UInt64) {
    if sequence < next.pointee {
      duplicated += 1
    } else {
      outOfOrder += 1
      next.pointee = sequence + 1
    }
  }
}

/// One producer's work: message after message to the receivers in turn.
struct QueueProducer {
  let number: Int
  private let mailboxes: [Mailbox]
  /// The loop of each receiver.
  private let loopOf: [Int]
  private(set) var left: Int
  private var next: Int
  private var sequences: [UInt64]
  private(set) var refused = 0
  private(set) var sent = 0

  init(_ number: Int, _ mailboxes: [Mailbox], _ loopOf: [Int], messages: Int) {
    self.number = number
    self.mailboxes = mailboxes
    self.loopOf = loopOf
    left = messages
    next = number % mailboxes.count
    sequences = Array(repeating: 0, count: mailboxes.count)
  }

  /// Sends up to `most`; the number for each loop is added to `counts`.
  @inline(__always)
  mutating func send(
    _ most: Int, timedOneIn: Int, _ counts: UnsafeMutablePointer<Int>,
    _ send: (Mailbox, RawSpan) -> SendResult
  ) {
    let most = min(most, left)
    var sent = 0
    var to = next
    let (timing, left, route) = (timedOneIn - 1, left, UInt64(number))
    mailboxes.withUnsafeBufferPointer { mailboxes in
      loopOf.withUnsafeBufferPointer { loopOf in
        sequences.withUnsafeMutableBufferPointer { sequences in
          while sent < most {
            var payload: QueuePayload = (
              route | UInt64(to) &<< 32, sequences[to], 0, 0, 0, 0, 0, 0
            )
            if (left &- sent) & timing == 0 { payload.2 = queueClock() }
            let result = withUnsafeBytes(of: &payload) { send(mailboxes[to], $0.bytes) }
            guard result == .accepted else {
              refused += 1
              break
            }
            sequences[to] &+= 1
            counts[loopOf[to]] &+= 1
            sent &+= 1
            to = to &+ 1 == mailboxes.count ? 0 : to &+ 1
          }
        }
      }
    }
    next = to
    self.left -= sent
    self.sent += sent
  }
}

package struct QueueOutcome {
  package var seconds = 0.0
  package var processorNanoseconds: UInt64 = 0
  package var sent = 0
  package var lost = 0
  package var duplicated = 0
  package var outOfOrder = 0
  package var refused = 0
  package var latencies: [UInt64] = []
}

/// A runtime with the receivers' mailboxes, dealt out over its loops.
final class QueueRig: Sendable {
  let shape: QueueShape
  let runtime: Runtime
  let mailboxes: [Mailbox]
  let loopOf: [Int]
  let receivers: [QueueReceiver]

  init(_ shape: QueueShape, fromThreads: Bool = true) async throws {
    self.shape = shape
    var options = Runtime.Options(eventLoops: shape.loops)
    // Room for all that may be under way to a loop, so that its inbox need refuse nothing either.
    options.inboxCapacity = shape.window
    runtime = try Runtime.measured(options)
    let loops = runtime.eventLoops
    receivers = loops.map { QueueReceiver(shape, on: $0, fromThreads: fromThreads) }
    loopOf = (0..<shape.receivers).map { $0 % shape.loops }
    var opened: [Mailbox] = []
    for receiver in 0..<shape.receivers {
      opened.append(
        try await runtime.mailbox(
          MailboxOptions(capacity: shape.capacity), on: loops[loopOf[receiver]],
          context: UInt64(receiver), handler: receivers[loopOf[receiver]]))
    }
    mailboxes = opened
  }

  func handled(from producer: Int) -> Int {
    receivers.reduce(0) { $0 + $1.handledFrom[producer].pointee.load(ordering: .relaxed) }
  }

  /// Looks on, from a thread that is neither a loop's nor a producer's. Gives up where nothing
  /// comes any more, and the loss shows.
  func waitUntilHandled(_ total: Int) {
    var standstill = Standstill()
    while true {
      let handled = receivers.reduce(0) { $0 + $1.published.pointee.load(ordering: .acquiring) }
      if handled >= total || standstill.isOver(at: handled) { return }
      usleep(500)
    }
  }

  func outcome(_ producers: [QueueProducer], from start: QueueInstant, to end: QueueInstant) async
    -> QueueOutcome
  {
    await outcome(
      sent: producers.reduce(0) { $0 + $1.sent }, refused: producers.reduce(0) { $0 + $1.refused },
      from: start, to: end)
  }

  func outcome(sent: Int, refused: Int, from start: QueueInstant, to end: QueueInstant) async
    -> QueueOutcome
  {
    await runtime.shutdown(within: .seconds(1))
    var outcome = QueueOutcome(seconds: Double(end.time - start.time) / 1e9)
    outcome.processorNanoseconds = end.used - start.used
    outcome.sent = sent
    outcome.refused = refused
    let handled = receivers.reduce(0) { $0 + $1.handled }
    outcome.duplicated = receivers.reduce(0) { $0 + $1.duplicated }
    outcome.outOfOrder = receivers.reduce(0) { $0 + $1.outOfOrder }
    outcome.latencies = receivers.flatMap(\.latencies)
    outcome.lost = outcome.sent - handled + outcome.duplicated
    return outcome
  }
}
