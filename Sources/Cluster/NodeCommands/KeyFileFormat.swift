import AloftSystem
import FoundationEssentials

/// Tells a key file of text from one of random bytes, which is one key.
///
/// The rule is a part of the file's format and must never change: a cluster's nodes and its tokens
/// depend on the same bytes giving the same key. That also holds for the rare random bytes that
/// happen to be UTF-16, so this can't be left to a library's detection.
enum KeyFileFormat {
  case binary
  case text(PlainText)
  /// Text in a code page. U+FFFD stands for each byte that isn't UTF-8.
  case otherCodePage(PlainText)

  init(_ bytes: [UInt8]) {
    if let encoding = Self.utf16(bytes) {
      self =
        String(bytes: bytes, encoding: encoding).flatMap(PlainText.init).map(Self.text) ?? .binary
    } else if let text = PlainText(String(decoding: bytes, as: UTF8.self)) {
      // Random bytes are rarely letters; text in another code page consists mostly of them.
      let isMostlyASCII: Bool = bytes.count(where: { $0 < 0x80 }) * 5 > bytes.count * 4
      let isUTF8: Bool = String(validating: bytes, as: UTF8.self) != nil
      self = isUTF8 ? .text(text) : isMostlyASCII ? .otherCodePage(text) : .binary
    } else {
      self = .binary
    }
  }

  /// By a byte-order mark, or a first letter of ASCII.
  private static func utf16(_ bytes: [UInt8]) -> String.Encoding? {
    guard bytes.count >= 2, bytes.count.isMultiple(of: 2) else { return nil }
    return switch (bytes[0], bytes[1]) {
    case (0xFF, 0xFE), (1...0x7E, 0): .utf16LittleEndian
    case (0xFE, 0xFF), (0, 1...0x7E): .utf16BigEndian
    default: nil
    }
  }
}
