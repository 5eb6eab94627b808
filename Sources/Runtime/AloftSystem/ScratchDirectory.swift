import Glibc

/// A temporary directory for the data of simulated or measured nodes. It is removed, with all that
/// is in it, when this object is released.
package final class ScratchDirectory {
  /// The directory could not be created.
  package struct Failure: Error, CustomStringConvertible {
    package let description: String
  }

  package let path: String

  /// In `TMPDIR`, or else in `/tmp`.
  /// - Parameter prefersMemory: whether `/dev/shm` comes before `/tmp`, so that a flush is free.
  package init(prefersMemory: Bool = false) throws(Failure) {
    let given: String? = unsafe getenv("TMPDIR").map { unsafe String(cString: $0) }
    let isInMemory: Bool = unsafe prefersMemory && access("/dev/shm", W_OK) == 0
    let parent: String = given ?? (isInMemory ? "/dev/shm" : "/tmp")
    var name: [CChar] = Array("\(parent)/aloft-scratch-XXXXXX".utf8CString)
    guard unsafe mkdtemp(&name) != nil else {
      let cause: String = unsafe String(cString: strerror(errno))
      throw Failure(description: "no directory can be created in \(parent): \(cause)")
    }
    path = String(decoding: name.dropLast().map(UInt8.init(bitPattern:)), as: UTF8.self)
  }

  deinit { remove() }

  /// Removes it at once.
  package func remove() { Self.remove(path) }

  private static func remove(_ path: String) {
    guard unsafe unlink(path) != 0, let folder = unsafe opendir(path) else { return }
    while let entry = unsafe readdir(folder) {
      let name: String = unsafe withUnsafeBytes(of: entry.pointee.d_name) { bytes in
        unsafe String(decoding: bytes.prefix { $0 != 0 }, as: UTF8.self)
      }
      if name != ".", name != ".." { remove("\(path)/\(name)") }
    }
    unsafe closedir(folder)
    unsafe rmdir(path)
  }
}
