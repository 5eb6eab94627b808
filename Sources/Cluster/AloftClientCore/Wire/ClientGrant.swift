package import AloftSession

/// The principals for which an authenticated client may act: one, or all with a prefix.
///
/// With a prefix, each request ends in a principal's name and one byte for the name's length. The
/// name comes last, so that all other fields have the same offsets with both kinds of token.
package struct ClientGrant: Sendable {
  /// Whose share of connections, queues and storage the client uses. All tokens with the same
  /// prefix have one share, whichever principals they name.
  package let share: Principal
  private let prefix: [UInt8]?

  /// The grant of a token with this name or prefix.
  package init(_ name: String, isPrefix: Bool, _ keys: SessionKeys) {
    prefix = isPrefix ? Array(name.utf8) : nil
    // No name in UTF-8 has this byte, so the share of a prefix is never that of a principal.
    share = isPrefix ? keys.principal(named: [0xFF] + name.utf8) : keys.principal(named: name)
  }

  /// Removes the principal's name from the end of a request, if the token has a prefix.
  /// - Returns: the request's principal; nil if the token doesn't cover it.
  package func takePrincipal(
    from request: inout UnsafeRawBufferPointer, _ keys: SessionKeys
  ) -> Principal? {
    guard let prefix else { return share }
    guard let length: UInt8 = unsafe request.last, Int(length) < request.count else { return nil }
    let start: Int = request.count - 1 - Int(length)
    let name: [UInt8] = unsafe Array(request[start..<request.count - 1])
    unsafe request = UnsafeRawBufferPointer(rebasing: request[..<start])
    return name.starts(with: prefix) ? keys.principal(named: name) : nil
  }
}

extension ClientToken {
  /// The bytes that end each request for a principal, as ``ClientGrant`` reads them.
  /// - Parameter name: the principal's name; nil for the token's own.
  /// - Returns: nil if no request with this token can name that principal.
  package func requestSuffix(for name: String?) -> [UInt8]? {
    guard let name else { return isPrefix ? nil : [] }
    guard isPrefix else { return name.utf8.elementsEqual(principal.utf8) ? [] : nil }
    return UInt8(exactly: name.utf8.count).map { name.utf8 + [$0] }
  }
}
