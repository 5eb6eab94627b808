package import AloftSystem
import FoundationEssentials

/// Files that an operator has named.
package enum OperatorFile {
  /// A file of UTF-8, or of UTF-16 with its byte-order mark. A pipe must have UTF-8, because
  /// Foundation opens only regular files.
  package static func text(_ path: String) throws(TextFile.Problem) -> PlainText {
    // This names why a file can't be read, and limits its size.
    let bytes: [UInt8] = try TextFile.bytes(path)
    var encoding: String.Encoding = .utf8
    let decoded: String? =
      kind(of: path) == S_IFREG
      ? try? String(contentsOfFile: path, usedEncoding: &encoding)
      : String(validating: bytes, as: UTF8.self)
    guard let text = decoded.flatMap(PlainText.init) else {
      throw TextFile.Problem(
        "\(path) isn't a text file, or has another encoding, such as Windows-1252 or UTF-16 "
          + "without a byte-order mark: save it as UTF-8")
    }
    return text
  }

  static func bytes(_ path: String) throws -> [UInt8] {
    do {
      return try TextFile.bytes(path)
    } catch {
      throw UserError(error.description)
    }
  }

  static func isPipe(_ path: String) -> Bool { kind(of: path) == S_IFIFO }

  private static func kind(of path: String) -> mode_t? {
    var status = stat()
    return unsafe stat(path, &status) == 0 ? status.st_mode & S_IFMT : nil
  }

  /// Whether users other than its owner and group may read it.
  static func isForEverybody(_ path: String) -> Bool {
    var status = stat()
    return unsafe stat(path, &status) == 0 && status.st_mode & S_IFMT == S_IFREG
      && status.st_mode & 0o004 != 0
  }
}
