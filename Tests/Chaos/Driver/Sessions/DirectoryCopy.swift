import BenchSupport
import Foundation

/// The files of a directory at one moment, which can be put back as `rsync -a --delete` does it:
/// a file that hasn't changed stays the very same, so its time of creation betrays nothing.
package struct DirectoryCopy {
  private let path: String
  private var files: [String: Data] = [:]

  package init(_ path: String) throws {
    self.path = path
    for name in try Self.files(in: path) {
      files[name] = FileManager.default.contents(atPath: "\(path)/\(name)")
    }
  }

  package func putBack() throws {
    let manager: FileManager = .default
    for name in try Self.files(in: path)
    where manager.contents(atPath: "\(path)/\(name)") != files[name] {
      try manager.removeItem(atPath: "\(path)/\(name)")
    }
    let mode: [FileAttributeKey: Any] = [.posixPermissions: 0o600]
    for (name, bytes) in files where !manager.fileExists(atPath: "\(path)/\(name)") {
      guard manager.createFile(atPath: "\(path)/\(name)", contents: bytes, attributes: mode) else {
        throw BenchError("can't put \(path)/\(name) back")
      }
    }
  }

  private static func files(in path: String) throws -> [String] {
    try FileManager.default.subpathsOfDirectory(atPath: path).filter { name in
      let attributes = try? FileManager.default.attributesOfItem(atPath: "\(path)/\(name)")
      return attributes?[.type] as? FileAttributeType == .typeRegular
    }
  }
}
