internal import AloftJSONCodec

/// A JSON value for operators, whose text is safe to show in a terminal.
package enum JSONOutput {
  case text(String)
  case whole(Int64)
  case number(Double)
  case bool(Bool)
  case null
  case list([JSONOutput])
  case object([(String, JSONOutput)])

  package var description: String {
    var out: [UInt8] = []
    write(to: &out)
    return String(decoding: out, as: UTF8.self)
  }

  private func write(to out: inout [UInt8]) {
    let writer: JSONWriter = .forTerminals
    switch self {
    case .text(let text): writer.write(text, to: &out)
    case .whole(let value): out += String(value).utf8
    case .number(let value): writer.write(value, to: &out)
    case .bool(let value): out += String(value).utf8
    case .null: out += "null".utf8
    case .list(let items): writer.write(array: items, to: &out) { $0.write(to: &$1) }
    case .object(let fields): writer.write(object: fields, to: &out) { $0.write(to: &$1) }
    }
  }
}
