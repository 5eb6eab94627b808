import AloftOperations
import AloftSystem

/// Prepares names from elsewhere for a terminal, so that they can't move the cursor, or use more
/// than one column of a table.
enum Terminal {
  /// One word: spaces and invisible characters are shown as `\u{20}`. A dash for an empty text.
  static func word(_ text: String) -> String {
    text.isEmpty ? "-" : text.escapedForLog(bytesMax: .max, keeping: isPlain)
  }

  /// A name as a word that commands take: it is neither an option, nor the beginning of an error
  /// on the control socket. It has no short escapes, because `CORP\tom` may be given in plain.
  static func argument(_ name: String) -> String {
    let isMistakable: Bool =
      name.utf8.first == UInt8(ascii: "-") || name + " " == ControlRequest.errorMark
    var shown: String = ""
    for scalar in name.unicodeScalars {
      if isPlain(scalar), !(isMistakable && shown.isEmpty) {
        shown.unicodeScalars.append(scalar)
      } else {
        shown += escaped(scalar)
      }
    }
    return shown
  }

  /// The reverse of ``argument(_:)``. All but its escapes stays as it is, so a name may also be
  /// given in plain.
  static func name(ofArgument text: String) -> String {
    guard text.utf8.contains(UInt8(ascii: "\\")) else { return text }
    var name: String = ""
    var rest: Substring.UnicodeScalarView = text[...].unicodeScalars
    while let first: Unicode.Scalar = rest.first {
      let digits: String = String(rest.dropFirst(3).prefix(6).prefix { $0 != "}" })
      if let scalar: Unicode.Scalar = UInt32(digits, radix: 16).flatMap({ Unicode.Scalar($0) }),
        rest.starts(with: "\\u{\(digits)}".unicodeScalars)
      {
        name.unicodeScalars.append(scalar)
        rest = rest.dropFirst(digits.utf8.count + 4)
      } else {
        name.unicodeScalars.append(first)
        rest = rest.dropFirst()
      }
    }
    return name
  }

  private static func escaped(_ scalar: Unicode.Scalar) -> String {
    "\\u{\(String(scalar.value, radix: 16))}"
  }

  static func isPlain(_ scalar: Unicode.Scalar) -> Bool {
    switch scalar.properties.generalCategory {
    case .control, .format, .lineSeparator, .paragraphSeparator, .spaceSeparator, .surrogate,
      .unassigned, .privateUse:
      false
    default: scalar != "\\"
    }
  }

  /// Rows in columns, each as wide as its widest cell.
  static func table(_ rows: [[String]]) -> [String] {
    var widths: [Int] = []
    for row in rows {
      for (index, cell) in row.enumerated() {
        if index == widths.count { widths.append(0) }
        widths[index] = max(widths[index], width(cell))
      }
    }
    return rows.map { row in
      row.enumerated().map { index, cell in
        let isLast = index == row.count - 1
        return cell + String(repeating: " ", count: isLast ? 0 : widths[index] - width(cell))
      }.joined(separator: " ")
    }
  }

  /// The number of a terminal's columns that the text needs.
  private static func width(_ text: String) -> Int {
    text.reduce(0) { $0 + ($1.unicodeScalars.contains(where: isWide) ? 2 : 1) }
  }

  private static func isWide(_ scalar: Unicode.Scalar) -> Bool {
    switch scalar.value {
    case 0x1100...0x115F, 0x2E80...0xA4CF, 0xAC00...0xD7A3, 0xF900...0xFAFF, 0xFE30...0xFE6F,
      0xFF00...0xFF60, 0xFFE0...0xFFE6, 0x1F300...0x1FAFF, 0x20000...0x3FFFD:
      true
    default: false
    }
  }
}
