@_exported public import AloftMCPCore
internal import FoundationEssentials

// The initializer shares a file with the conformance, which is only looked up at run time: so a
// linker that takes objects from an archive can't leave the conformance out.

extension ToolServer {
  /// A server without tools.
  ///
  /// - Parameters:
  ///   - name: what the server is called; clients show it, and tell servers apart by it.
  ///   - version: the server's own version, as "1.2.0".
  ///   - instructions: what a model should know before it uses the tools.
  ///   - stateKey: a secret that all processes with these tools share. With revision 2026-07-28 a
  ///     client hands back the answers to a tool's earlier questions, which the key protects from
  ///     changes. Without one a client may change them, as it may answer what it likes.
  public convenience init(
    _ name: String, version: String, instructions: String? = nil, stateKey: [UInt8]? = nil
  ) {
    self.init(named: name, version: version, instructions: instructions, stateKey: stateKey)
  }
}

extension FoundationBridge: FoundationSupport {
  package static func coding(of type: Any.Type) -> ValueCoding? {
    if type == Date.self { return .date }
    if type == Decimal.self { return .decimal }
    if type == UUID.self { return .uuid }
    if type == URL.self { return .url }
    return type == Data.self ? .data : nil
  }

  package static func message(of error: any Error) -> String? {
    (error as? any LocalizedError).flatMap { $0.errorDescription ?? $0.failureReason }
  }
}
