/// A request's path within a folder, as names that can neither leave it nor be hidden.
package struct FolderPath: Hashable, Sendable {
  /// The decoded names. None is empty, begins with a dot, or has a slash or a control character.
  package let names: [String]
  /// Whether the path is empty or ends with a slash, and so asks for a directory's index.
  package let isDirectory: Bool

  /// Returns nil for a path that must not be served. No path is normalized, so a request can't
  /// reach a directory whose name it doesn't spell out.
  /// - Parameter encoded: the path as it was sent, relative to the folder.
  package init?(_ encoded: ArraySlice<UInt8>) {
    var segments: [ArraySlice<UInt8>] = encoded.split(
      separator: UInt8(ascii: "/"), omittingEmptySubsequences: false)
    isDirectory = segments.last?.isEmpty == true
    if isDirectory { segments.removeLast() }
    var names: [String] = []
    for segment in segments {
      let bytes: [UInt8] = URLEncoding.decode(segment)
      guard let first: UInt8 = bytes.first, first != UInt8(ascii: "."),
        !bytes.contains(where: { $0 < 0x20 || $0 == UInt8(ascii: "/") || $0 == UInt8(ascii: "\\") }
        ),
        let name = String(validating: bytes, as: UTF8.self)
      else { return nil }
      names.append(name)
    }
    self.names = names
  }
}
