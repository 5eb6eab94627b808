/// Holds a borrower's first answer back, to count the messages that come. Earlier leases have left
/// writes that seem to get no answer, but a slow upstream looks the same.
struct LateAnswerFilter {
  /// What the count has shown.
  enum Finding {
    /// No more messages than the borrower has asked for.
    case clean
    /// One for each write, so the first ones answer those of earlier leases.
    case late
    /// Any other number, as when an answer has several messages.
    case unclear
  }

  private static let heldBytesMax: Int = 1 << 20

  private var earlierWrites: Int = 0
  private(set) var ownWrites: Int = 0
  private var askedAt: ContinuousClock.Instant?
  private var held: [[UInt8]] = []
  private var heldBytes: Int = 0

  /// Whether there is no reason to wait for further messages.
  var isFull: Bool { held.count > earlierWrites + ownWrites || heldBytes > Self.heldBytesMax }
  /// How long the borrower has waited. A next message may take as long again.
  var waited: Duration { askedAt.map { .now - $0 } ?? .zero }

  var finding: Finding {
    if held.count <= ownWrites { return .clean }
    return held.count == earlierWrites + ownWrites ? .late : .unclear
  }

  /// The messages for the borrower.
  var passed: ArraySlice<[UInt8]> { held.dropFirst(finding == .late ? earlierWrites : 0) }

  /// A lease has ended with this number of writes unanswered.
  mutating func leaseEnded(unanswered: Int) {
    earlierWrites += unanswered
    ownWrites = 0
  }

  mutating func wrote() {
    ownWrites += 1
    askedAt = .now
  }

  mutating func hold(_ message: [UInt8]) {
    held.append(message)
    heldBytes += message.count
  }
}
