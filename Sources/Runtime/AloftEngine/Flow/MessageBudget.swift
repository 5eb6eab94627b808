import AloftQueue

/// A limit for the memory of messages that wait, which counts a broadcast's bytes only once. Used
/// on one loop's thread only.
final class MessageBudget {
  /// A message's part of the budget, which comes back when its last receiver releases this.
  final class Charge {
    private let budget: MessageBudget
    fileprivate let address: UInt
    private var bytes: Int = 0

    fileprivate init(_ budget: MessageBudget, address: UInt) {
      self.budget = budget
      self.address = address
    }

    deinit { budget.usedBytes -= bytes }

    fileprivate func add(_ count: Int) {
      bytes += count
      budget.usedBytes += count
    }
  }

  /// What a message takes beside its bytes, and what each further receiver does.
  private static let headerBytes: Int = 128
  private static let receiverBytes: Int = 16

  private let bytesMax: Int
  private var usedBytes: Int = 0
  /// A broadcast comes to its members one after the other.
  private weak var last: Charge?

  init(bytesMax: Int) { self.bytesMax = bytesMax }

  /// Nil beyond the limit, which the last message may exceed.
  func charge(_ block: MessageBlock) -> Charge? {
    let address = unsafe UInt(bitPattern: block.header)
    if let known: Charge = last, known.address == address {
      guard usedBytes - block.byteCount < bytesMax else { return nil }
      known.add(Self.receiverBytes)
      return known
    }
    guard usedBytes < bytesMax else { return nil }
    let charge = Charge(self, address: address)
    charge.add(block.byteCount + Self.headerBytes)
    last = charge
    return charge
  }
}
