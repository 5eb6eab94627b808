import AloftSystem

/// A real directory for the small files of simulated nodes, such as their identities.
struct ScratchDirectory {
  let path: String

  /// In `TMPDIR`, or else in memory, where flushing a file costs nothing.
  init() {
    let given: String? = unsafe getenv("TMPDIR").map { unsafe String(cString: $0) }
    let parent: String = unsafe given ?? (access("/dev/shm", W_OK) == 0 ? "/dev/shm" : "/tmp")
    var name: [CChar] = Array("\(parent)/aloft-sim-XXXXXX".utf8CString)
    guard unsafe mkdtemp(&name) != nil else { fatalError("can't create a directory in \(parent)") }
    path = String(decoding: name.dropLast().map(UInt8.init(bitPattern:)), as: UTF8.self)
  }

  func remove() { Self.remove(path) }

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
