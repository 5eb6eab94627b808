internal import AloftHTTPCodec

extension MirroredHeaders {
  /// The fields with which a client of a modern revision sends a message.
  package static func fields(method: String, params: JSON?, mirrored: [MirroredArgument])
    -> [String: String]
  {
    let target: String =
      method == "resources/read" ? "uri" : method.hasPrefix("tasks/") ? "taskId" : "name"
    var all: [String: String] = ["mcp-method": method]
    all["mcp-name"] = text(of: params?[target])
    for argument in mirrored {
      all[argument.field] = text(of: argument.path.reduce(params?["arguments"]) { $0?[$1] })
    }
    return all.mapValues(encode)
  }

  private static func text(of value: JSON?) -> String? {
    guard let value, let text = try? JSONScanner.check(value.bytes) else { return nil }
    return text.kind == .number || text.kind == .boolean ? text.text : text.string
  }

  /// The reverse of `decode`.
  private static func encode(_ value: String) -> String {
    let isPlain: Bool =
      value.utf8.allSatisfy { $0 >= 0x20 && $0 < 0x7F } && value.first != " " && value.last != " "
    if isPlain, !value.hasPrefix("=?base64?") { return value }
    return "=?base64?\(Base64.encode(Array(value.utf8)))?="
  }
}
