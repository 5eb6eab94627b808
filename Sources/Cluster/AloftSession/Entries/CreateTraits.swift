/// The byte that follows the limits of a create, if its shape announces one.
enum CreateTraits {
  static let firm: UInt8 = 1
  // From the fifth form on.
  static let strictKeys: UInt8 = 2
  /// A topic under an ID of its own. The age of its history follows, in 4 bytes.
  static let topic: UInt8 = 4
  static let all: UInt8 = firm | strictKeys | topic
}
