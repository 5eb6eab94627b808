// DocC's page "Packing small records" shows these types. AloftTests has a link to this file.
import Aloft

/// Records that wait to be sent, in a pack for each receiver.
struct Packs<Record: BitwiseCopyable>: ~Copyable {
  private let recordsMax: Int
  private let records: UnsafeMutablePointer<Record>
  private let counts: UnsafeMutableBufferPointer<Int>

  init(count: Int, recordsMax: Int) {
    self.recordsMax = recordsMax
    records = .allocate(capacity: count * recordsMax)
    counts = .allocate(capacity: count)
    counts.initialize(repeating: 0)
  }

  deinit {
    records.deallocate()
    counts.deallocate()
  }

  /// Adds records until a pack is full, and returns its index; nil when there are no more.
  func fill(from source: inout some IteratorProtocol<(Int, Record)>) -> Int? {
    while let (index, record) = source.next() {
      precondition(counts.indices.contains(index) && counts[index] < recordsMax)
      let count: Int = counts[index]
      (records + index * recordsMax + count).initialize(to: record)
      counts[index] = count + 1
      if count + 1 == recordsMax { return index }
    }
    return nil
  }

  /// Empties a pack into a message; nil if it has no records.
  func take(_ index: Int, for sender: MailboxSender? = nil) -> Message? {
    precondition(counts.indices.contains(index))
    let pack = UnsafeBufferPointer(start: records + index * recordsMax, count: counts[index])
    counts[index] = 0
    if pack.isEmpty { return nil }
    guard let sender else { return Message(copying: pack.span.bytes) }
    return sender.makeMessage(copying: pack.span.bytes)
  }
}

/// Packs the records of all tasks of one loop, and sends a message for each full pack.
actor Packer<Record: BitwiseCopyable> {
  private let loop: EventLoop
  private let mailboxes: [Mailbox]
  private let packs: Packs<Record>
  /// The tasks that wait for their turn; nil while nobody has it.
  private var waiting: [CheckedContinuation<Void, Never>]?

  nonisolated var unownedExecutor: UnownedSerialExecutor { loop.unownedExecutor }

  init(on loop: EventLoop, for mailboxes: [Mailbox], recordsMax: Int) {
    self.loop = loop
    self.mailboxes = mailboxes
    packs = Packs(count: mailboxes.count, recordsMax: recordsMax)
  }

  /// Adds each record to the pack for the mailbox with its index.
  func send(_ records: some Sequence<(Int, Record)> & Sendable) async throws {
    await takeTurn()
    defer { passTurn() }
    var source = records.makeIterator()
    while let index = packs.fill(from: &source) {
      guard let refused = offer(index) else { continue }
      try await mailboxes[index].send(refused, within: .seconds(30))
    }
  }

  /// Sends the packs that aren't full.
  func flush() async throws {
    await takeTurn()
    defer { passTurn() }
    for (index, mailbox) in mailboxes.enumerated() {
      if let message = packs.take(index) { try await mailbox.send(message, within: .seconds(30)) }
    }
  }

  /// Sends a pack without waiting, which costs less. Returns it if it isn't accepted.
  private func offer(_ index: Int) -> Message? {
    var message: Message? = packs.take(index)
    mailboxes[index].send(offering: &message)
    return message
  }

  private func takeTurn() async {
    if waiting == nil {
      waiting = []
      // Lets the loop serve its mailboxes and connections between two turns.
      await Task.yield()
    } else {
      await withCheckedContinuation { waiting?.append($0) }
    }
  }

  private func passTurn() {
    if waiting?.isEmpty == false { waiting?.removeFirst().resume() } else { waiting = nil }
  }
}
