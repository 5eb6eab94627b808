import AloftSystem

/// Reads a backup from its beginning to its end, and describes what is wrong with a damaged one.
package struct BackupReader: ~Copyable {
  package enum Block {
    case piece([UInt8])
    case end(sessions: UInt64)
  }

  let path: String
  package let head: BackupHead
  /// The secret with which the texts of sessions' IDs are tagged; empty if the cluster had none
  /// yet.
  package let secret: [UInt8]
  /// The bytes of the file that were read last: everything up to the first piece, then one block
  /// each.
  private(set) var raw: [UInt8]
  private let file: Int32
  private var sum: UInt64
  private var position: UInt64

  /// The number of bytes that are read at a time. Memory is allocated as bytes arrive, because a
  /// damaged length may have any value.
  private static let roomBytes = 1 << 20

  /// - Parameter path: `-` for standard input.
  package init(_ path: String) throws(NodeError) {
    let name = path == "-" ? "the backup" : path
    let file =
      path == "-" ? fcntl(0, F_DUPFD_CLOEXEC, 0) : unsafe open(path, O_RDONLY | O_CLOEXEC)
    if file < 0 { throw SmallFile.error("\(name) can't be read", "check its name and permissions") }
    try self.init(taking: file, name)
  }

  /// - Parameter file: is closed at the end.
  private init(taking file: Int32, _ name: String) throws(NodeError) {
    do throws(NodeError) {
      let mark = try Self.read(BackupForm.mark.count, from: file, name)
      guard mark == BackupForm.mark else { throw NodeError("\(name) \(Self.guess(mark))") }
      var (sum, position) = (WordSum.of(mark), UInt64(mark.count))
      let first = try Self.block(file, name, &sum, &position)
      guard first.kind == BackupForm.Kind.head.rawValue, let head = BackupHead(first.contents)
      else { throw Self.damaged(name, at: 0) }
      guard head.form <= BackupHead.newest else {
        throw NodeError(
          "\(name) was written by a later version, in form \(head.form), and this one reads forms "
            + "up to \(BackupHead.newest): restore it with that version, or a later one")
      }
      let second = try Self.block(file, name, &sum, &position)
      guard second.kind == BackupForm.Kind.secret.rawValue, [0, 16].contains(second.contents.count)
      else { throw Self.damaged(name, at: position) }
      (self.path, self.head, secret, self.file) = (name, head, second.contents, file)
      raw = mark + first.raw + second.raw
      (self.sum, self.position) = (sum, position)
    } catch {
      close(file)
      throw error
    }
  }

  deinit { close(file) }

  package mutating func next() throws(NodeError) -> Block {
    let at = position
    let block = try Self.block(file, path, &sum, &position)
    raw = block.raw
    switch BackupForm.Kind(rawValue: block.kind) {
    case .piece?: return .piece(block.contents)
    case .end? where block.contents.count == 8: return .end(sessions: block.contents.long(at: 0))
    default: throw Self.damaged(path, at: at)
    }
  }

  /// Writes a backup to `target` as it arrives, and checks it on the way.
  ///
  /// - Parameters:
  ///   - file: is closed at the end.
  ///   - name: the source, for errors.
  /// - Returns: the number of sessions.
  package static func pass(
    _ file: Int32, _ name: String, to target: inout BackupTarget
  ) throws(NodeError) -> UInt64 {
    var reader = try BackupReader(taking: file, name)
    try target.write(reader.raw)
    while true {
      let block = try reader.next()
      try target.write(reader.raw)
      if case .end(let sessions) = block { return sessions }
    }
  }

  private static func block(
    _ file: Int32, _ name: String, _ sum: inout UInt64, _ position: inout UInt64
  ) throws(NodeError) -> (kind: UInt8, contents: [UInt8], raw: [UInt8]) {
    let head = try read(BackupForm.blockHead, from: file, name)
    guard head.count == BackupForm.blockHead else {
      throw cut(name, at: position + UInt64(head.count))
    }
    // A node that has to give up says why. No kind of block is a letter.
    if head.starts(with: "error: ".utf8) {
      let text: [UInt8] = try head.dropFirst(7) + read(1_024, from: file, name)
      let reason = String(decoding: text.prefix { $0 >= 0x20 }, as: UTF8.self)
      throw NodeError("\(name) ends after \(position) bytes: \(reason)")
    }
    let length = Int(UInt32(truncatingIfNeeded: head.long(at: 0)))
    let contents = try read(length, from: file, name)
    guard contents.count == length else {
      // A damaged length looks the same.
      throw cut(name, at: position + UInt64(head.count + contents.count))
    }
    sum = WordSum.of(contents, after: WordSum.of(Array(head[..<8]), after: sum))
    guard sum == head.long(at: 8) else { throw damaged(name, at: position) }
    position += UInt64(head.count + length)
    return (head[4], contents, head + contents)
  }

  /// Returns fewer bytes at the file's end.
  private static func read(
    _ length: Int, from file: Int32, _ name: String
  ) throws(NodeError) -> [UInt8] {
    var bytes: [UInt8] = []
    while bytes.count < length {
      let room = min(length - bytes.count, roomBytes)
      var (count, reason) = (0, Int32(0))
      let more = unsafe [UInt8](unsafeUninitializedCapacity: room) { buffer, initialized in
        count = unsafe Glibc.read(file, buffer.baseAddress, room)
        reason = errno
        initialized = max(0, count)
      }
      if count < 0, reason == EINTR { continue }
      errno = reason
      guard count >= 0 else { throw SmallFile.error("\(name) can't be read", "check its disk") }
      if count == 0 { break }
      if bytes.isEmpty { bytes = more } else { bytes += more }
    }
    return bytes
  }

  // MARK: Errors

  private static func cut(_ name: String, at position: UInt64) -> NodeError {
    NodeError(
      "\(name) ends after \(position) bytes, in the middle of the backup: it was cut short by a "
        + "node that stopped, a full disk or an incomplete copy. Take it or copy it again, or use "
        + "another one")
  }

  private static func damaged(_ name: String, at position: UInt64) -> NodeError {
    NodeError(
      "\(name) is damaged after byte \(position): copy it again, or use another backup")
  }

  /// The likely kind of a file that doesn't begin with the mark.
  private static func guess(_ mark: [UInt8]) -> String {
    let packed: [(String, [UInt8])] = [
      ("gzip", [0x1F, 0x8B]), ("zstd", [0x28, 0xB5, 0x2F, 0xFD]), ("xz", [0xFD, 0x37, 0x7A]),
      ("bzip2", Array("BZh".utf8)),
    ]
    if let tool = packed.first(where: { mark.starts(with: $0.1) }) {
      return "is compressed: decompress it with `\(tool.0) -d` first"
    }
    if mark.isEmpty { return "is empty: nothing was ever written to it, or the copy is incomplete" }
    if mark.count < BackupForm.mark.count, BackupForm.mark.starts(with: mark) {
      return "ends after \(mark.count) bytes: copy it again, or use another one"
    }
    let letters = mark.filter { $0 != 0 }
    if String(decoding: letters, as: UTF8.self).contains("ALOFT") {
      return
        "was changed by a copy in text mode, as by ftp or PowerShell's `>`: copy it as binary, or "
        + "use another one"
    }
    return "is no backup of Aloft: name the file that `aloft-node backup` wrote"
  }
}
