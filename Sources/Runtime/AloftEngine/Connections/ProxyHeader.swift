/// The header of the PROXY protocol, version 1 or 2, as HAProxy's proxy-protocol.txt defines it.
package enum ProxyHeader: Hashable, Sendable {
  /// The two ends of the connection that the proxy has accepted.
  package struct Addresses: Hashable, Sendable {
    package let source: SocketAddress
    package let destination: SocketAddress

    package init(source: SocketAddress, destination: SocketAddress) {
      self.source = source
      self.destination = destination
    }
  }

  /// More bytes are needed to tell.
  case incomplete
  case invalid
  /// The first `length` bytes are a header. Without addresses, those of the socket hold.
  case complete(length: Int, Addresses?)

  private static let textSignature: [UInt8] = Array("PROXY ".utf8)
  private static let binarySignature: [UInt8] = Array("\r\n\r\n\0\r\nQUIT\n".utf8)
  /// A line of version 1 with its CR LF.
  private static let lineBytesMax: Int = 107
  /// What version 2 has before its addresses.
  private static let fixedBytes: Int = 16

  /// Reads the first bytes of a connection; data may follow the header.
  package static func parse(_ bytes: [UInt8]) -> ProxyHeader {
    if bytes.starts(with: textSignature) { return parseText(bytes) }
    if bytes.starts(with: binarySignature) { return parseBinary(bytes) }
    let mayBecomeOne: Bool =
      textSignature.starts(with: bytes) || binarySignature.starts(with: bytes)
    return mayBecomeOne ? .incomplete : .invalid
  }

  // MARK: Version 1 (section 2.1)

  private static func parseText(_ bytes: [UInt8]) -> ProxyHeader {
    let searched: Range<Int> = 0..<(min(bytes.count, lineBytesMax) - 1)
    let end: Int? = searched.first { (at: Int) -> Bool in bytes[at] == 13 && bytes[at + 1] == 10 }
    guard let end else { return bytes.count < lineBytesMax ? .incomplete : .invalid }
    let words: [String] = bytes[textSignature.count..<end]
      .split(separator: UInt8(ascii: " "), omittingEmptySubsequences: false)
      .map { (word: ArraySlice<UInt8>) -> String in String(decoding: word, as: UTF8.self) }
    if words[0] == "UNKNOWN" { return .complete(length: end + 2, nil) }
    let isVersion4: Bool = words[0] == "TCP4"
    guard words.count == 5, isVersion4 || words[0] == "TCP6",
      let source = address(words[1], port: words[3], isVersion4: isVersion4),
      let destination = address(words[2], port: words[4], isVersion4: isVersion4)
    else { return .invalid }
    return .complete(length: end + 2, Addresses(source: source, destination: destination))
  }

  private static func address(_ host: String, port: String, isVersion4: Bool) -> SocketAddress? {
    // A port has neither a sign nor leading zeros.
    guard let address = IPAddress(literal: host), address.isVersion4 == isVersion4,
      let number = UInt16(port), String(number) == port
    else { return nil }
    return .ip(host: address.literal, port: number)
  }

  // MARK: Version 2 (section 2.2)

  private static func parseBinary(_ bytes: [UInt8]) -> ProxyHeader {
    guard bytes.count >= fixedBytes else { return .incomplete }
    let isLocal: Bool = bytes[12] == 0x20
    let family: Int = Int(bytes[13] >> 4)
    let transport: UInt8 = bytes[13] & 0xF
    guard isLocal || (bytes[12] == 0x21 && family <= 3 && transport <= 2) else { return .invalid }
    let length: Int = fixedBytes + Int(number(bytes, at: 14))
    // Addresses of datagrams are valid, and mean nothing here. Extensions (TLVs) are skipped.
    let hasAddresses: Bool = !isLocal && family != 0 && transport == 1
    let blockBytes: [Int] = [0, 12, 36, 216]
    if hasAddresses, length < fixedBytes + blockBytes[family] { return .invalid }
    guard bytes.count >= length else { return .incomplete }
    guard hasAddresses else { return .complete(length: length, nil) }
    let source: SocketAddress = address(bytes, family: family, place: 0)
    let destination: SocketAddress = address(bytes, family: family, place: 1)
    return .complete(length: length, Addresses(source: source, destination: destination))
  }

  /// The block has both hosts, and then both ports.
  private static func address(_ bytes: [UInt8], family: Int, place: Int) -> SocketAddress {
    let width: Int = family == 1 ? 4 : family == 2 ? 16 : 108
    let start: Int = fixedBytes + place * width
    let host: ArraySlice<UInt8> = bytes[start..<(start + width)]
    if family == 3 {
      let path: ArraySlice<UInt8> = host.prefix { (byte: UInt8) -> Bool in byte != 0 }
      return .unix(path: String(decoding: path, as: UTF8.self))
    }
    let port: UInt16 = number(bytes, at: fixedBytes + 2 * width + 2 * place)
    return .ip(host: IPAddress(bytes: host).literal, port: port)
  }

  private static func number(_ bytes: [UInt8], at place: Int) -> UInt16 {
    UInt16(bytes[place]) << 8 | UInt16(bytes[place + 1])
  }
}
