/// Files that a person names: read whole, or refused with the reason. What stands in them is never
/// part of an error, for any of them may be the one with the secrets.
package enum TextFile {
  package struct Problem: Error, Hashable, CustomStringConvertible {
    package let description: String

    package init(_ description: String) { self.description = description }
  }

  /// A thousand certificates.
  private static let bytesMax = 1 << 20

  package static func bytes(_ path: String) throws(Problem) -> [UInt8] {
    let file = unsafe open(path, O_RDONLY | O_CLOEXEC)
    guard file >= 0 else { throw unreadable(path, errno) }
    defer { close(file) }
    var status = stat()
    guard unsafe fstat(file, &status) == 0 else { throw unreadable(path, errno) }
    guard status.st_mode & S_IFMT != S_IFDIR else {
      throw Problem("\(path) is a directory: name a file in it")
    }
    var all: [UInt8] = []
    var chunk = [UInt8](repeating: 0, count: 4_096)
    while true {
      let count = unsafe chunk.withUnsafeMutableBytes {
        unsafe Glibc.read(file, $0.baseAddress, $0.count)
      }
      if count == 0 { return all }
      if count < 0, errno == EINTR { continue }
      guard count > 0 else { throw unreadable(path, errno) }
      all += chunk[..<count]
      guard all.count <= bytesMax else {
        throw Problem("\(path) has more than 1 MiB, so it is probably the wrong file")
      }
    }
  }

  private static func unreadable(_ path: String, _ code: Int32) -> Problem {
    Problem("\(path) can't be read: \(unsafe String(cString: strerror(code)))")
  }
}
