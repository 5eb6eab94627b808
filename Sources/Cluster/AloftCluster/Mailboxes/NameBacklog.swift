/// Messages with changes of one node's names that are yet to be applied, in order.
package struct NameBacklog {
  /// Some two million names. Beyond that they are applied at once, which holds their sender back.
  private static let bytesMax = 64 << 20

  private var messages: ArraySlice<ArraySlice<UInt8>> = []
  private var bytes = 0

  package init() {}

  /// What is left of the oldest message.
  package var first: ArraySlice<UInt8>? { messages.first }

  package var isOverfull: Bool { bytes > Self.bytesMax }

  package mutating func append(_ message: [UInt8]) {
    messages.append(message[...])
    bytes += message.count
  }

  /// These bytes of `first` were applied.
  package mutating func remove(bytes count: Int) {
    guard let rest = first?.dropFirst(count) else { return }
    bytes -= count
    // The slice's storage would keep a message that is merely dropped.
    messages[messages.startIndex] = rest.isEmpty ? [] : rest
    if rest.isEmpty { messages.removeFirst() }
  }
}
