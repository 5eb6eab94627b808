import AloftSystem

/// The blocks of a PEM file (RFC 7468), read strictly: a file with a damaged block isn't used at
/// all, because half of a bundle of authorities would exclude half of the nodes.
package struct PEMBlock: Hashable {
  /// As in `-----BEGIN CERTIFICATE-----`.
  package let label: String
  /// The line on which it begins.
  package let line: Int
  /// The complete block, with lines in the form that OpenSSL reads.
  package let text: [UInt8]
  package let isEncrypted: Bool

  private static let width = 64

  /// - Parameter what: the file's name in the error, which shows nothing of its contents, because
  ///   it may be a key.
  package static func all(_ bytes: [UInt8], _ what: String) throws(CertificateError) -> [PEMBlock] {
    // A sequence of more than 127 bytes, as all usable files in this format are.
    if bytes.first == 0x30, let second = bytes.dropFirst().first, second >= 0x81 {
      // Its first number is its version, which is 3 (RFC 7292, 4); those of keys are 0 and 1.
      if bytes.dropFirst(2 + Int(second & 0x7F)).starts(with: [0x02, 0x01, 0x03]) {
        throw CertificateError(
          "\(what) is a PKCS#12 file (.p12, .pfx), not PEM: `openssl pkcs12 -in FILE -out PEM "
            + "-noenc` converts it, to a file that only this user can read")
      }
      throw CertificateError(
        "\(what) has DER format, not PEM: convert it with `openssl ... -inform DER`")
    }
    guard let file = PlainText(String(decoding: bytes, as: UTF8.self)) else {
      throw CertificateError(
        "\(what) is no PEM file: it contains bytes that aren't text. If it is UTF-16, save it as "
          + "UTF-8")
    }
    var blocks: [PEMBlock] = []
    var open: (label: String, line: Int, body: [String])?
    for line in file.lines {
      let text = line.text
      if let label = marked(text, "BEGIN"), open == nil {
        open = (label, line.number, [])
      } else if let label = marked(text, "END"), let block = open, block.label == label {
        blocks.append(PEMBlock(label, block.line, block.body))
        open = nil
      } else if isNearlyMarked(text) || open != nil && text.hasPrefix("-") {
        throw CertificateError(
          "\(what) is damaged at line \(line.number): a block begins with -----BEGIN KIND----- and "
            + "ends with -----END KIND-----, each on a line of its own")
      } else {
        open?.body.append(text)
      }
    }
    if let open {
      throw CertificateError(
        "\(what) is truncated: the block that begins at line \(open.line) has no end")
    }
    return blocks
  }

  private init(_ label: String, _ line: Int, _ body: [String]) {
    self.label = label
    self.line = line
    let headers = body.filter { $0.contains(":") }
    isEncrypted =
      label.hasPrefix("ENCRYPTED") || headers.contains { $0.hasPrefix("Proc-Type:") }
    // Lines may have been joined or torn on the way through an editor or a form.
    let code = Array(body.filter { !$0.contains(":") }.joined().utf8.filter { $0 > 0x20 })
    var lines = ["-----BEGIN \(label)-----"]
    // They describe the encryption (RFC 1421, 4.6.1).
    if isEncrypted, !headers.isEmpty { lines += headers + [""] }
    for start in stride(from: 0, to: code.count, by: Self.width) {
      lines.append(
        String(decoding: code[start..<min(start + Self.width, code.count)], as: UTF8.self))
    }
    lines.append("-----END \(label)-----\n")
    text = Array(lines.joined(separator: "\n").utf8)
  }

  /// What a file has instead of the block that is missing, for an error.
  package static func list(_ blocks: [PEMBlock]) -> String {
    if blocks.isEmpty { return ": it is empty, or no PEM file" }
    return ", but " + Set(blocks.map(\.label)).sorted().joined(separator: ", ")
  }

  /// Dashes are lost in copying, and some programs convert them to long ones. Outside of blocks any
  /// other text is allowed.
  private static func isNearlyMarked(_ text: String) -> Bool {
    let dashes: Set<Character> = ["-", "\u{2013}", "\u{2014}"]
    let bare = text.drop { dashes.contains($0) || $0 == " " }
    let hasDashAtAnEnd = [text.first, text.last].contains { $0.map(dashes.contains) == true }
    return ["BEGIN ", "END "].contains { word in
      bare.hasPrefix(word) && hasDashAtAnEnd
        || ["--", "\u{2013}", "\u{2014}"].contains { text.contains($0 + word) }
    }
  }

  private static func marked(_ text: String, _ word: String) -> String? {
    let (head, tail) = ("-----\(word) ", "-----")
    guard text.hasPrefix(head), text.hasSuffix(tail), text.count > head.count + tail.count else {
      return nil
    }
    let label = text.dropFirst(head.count).dropLast(tail.count)
    return label.contains("-") ? nil : String(label)
  }
}
