package import AloftHTTP
internal import Synchronization

/// An argument that clients over HTTP repeat in a header field, for proxies that choose by it: its
/// schema has the member `x-mcp-header`.
package struct MirroredArgument: Sendable {
  package let field: String
  /// The names that lead to it from the arguments' object on.
  let path: [String]

  /// All that a tool's schema declares, at any depth of objects.
  package static func all(in schema: JSONText, at path: [String] = []) -> [MirroredArgument] {
    (schema["properties"]?.members ?? []).flatMap { name, value in
      let name = path + [name]
      let own = value["x-mcp-header"]?.string.map {
        MirroredArgument(field: "mcp-param-\($0.lowercased())", path: name)
      }
      return (own.map { [$0] } ?? []) + all(in: value, at: name)
    }
  }

  /// A proxy may have decided by the field, so it must say what the message says.
  package func check(_ arguments: JSONText?, _ fields: HTTPFields) throws(ProtocolError) {
    var value = arguments
    for name in path { value = value?[name] }
    if value?.kind == .null { value = nil }
    let given = fields[field].map(MirroredHeaders.decode)
    if isSame(value, given) { return }
    throw .init(
      code: -32020,
      message: "\(field) is \(given.map { "'\($0)'" } ?? "missing"), but the argument "
        + "'\(path.joined(separator: "."))' is \(value?.text ?? "missing")")
  }

  private func isSame(_ value: JSONText?, _ given: String?) -> Bool {
    guard let value, let given else { return value == nil && given == nil }
    switch value.kind {
    case .string: return value.string == given
    case .number: return value.number != nil && value.number == Double(given)
    default: return value.text == given
    }
  }
}

extension ToolServer {
  /// Checks the header fields of a call whose tool wants some of its arguments there.
  func checkArguments(_ request: Request, _ fields: HTTPFields) throws(ProtocolError) {
    guard request.isModern,
      request.method == "tools/call", let name = request.params?["name"]?.string,
      let tool = lists.read({ $0.tools[name] })
    else { return }
    for one in tool.mirrored { try one.check(request.params?["arguments"], fields) }
  }
}
