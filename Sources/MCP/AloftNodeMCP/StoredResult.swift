internal import AloftMCPCore

/// A structured result has its value twice, as JSON and as text. A large one is stored without the
/// text.
enum StoredResult {
  private static let mark: String = "aloft/textOf"

  static func compact(_ result: JSON) -> JSON {
    let bytes: [UInt8] = result.bytes
    guard bytes.count > TaskRecord.bytesMax - 4_096, let all = try? JSONScanner.check(bytes),
      let value: JSONText = all["structuredContent"], let given: String = all["content"]?.text
    else { return result }
    for (source, value) in [("value", value), ("result", value["result"])] {
      guard let value, content(value).text.utf8.elementsEqual(given.utf8) else { continue }
      return replacingContent(of: all, by: []).adding([(name: mark, value: source.json)])
    }
    return result
  }

  static func expand(_ stored: JSONText) -> JSON {
    guard let source: String = stored[mark]?.string, let all = stored["structuredContent"],
      let value: JSONText = source == "value" ? all : all["result"]
    else { return .text(stored) }
    return replacingContent(of: stored, by: content(value))
  }

  private static func content(_ value: JSONText) -> JSON {
    [["type": "text", "text": value.text.json]]
  }

  private static func replacingContent(of result: JSONText, by content: JSON) -> JSON {
    .object(
      result.members.filter { $0.name != mark }.map { name, value in
        (name: name, value: name == "content" ? content : .text(value))
      })
  }
}
