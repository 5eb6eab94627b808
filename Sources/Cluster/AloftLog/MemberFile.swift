import AloftMembership
package import AloftRaft
import AloftSystem
import CAloftSystem

/// The file that names the member whose log is in a directory:
///
///     aloft own log 1 node 3
///     born 1766249632.518220391    when this very file was created
///     founding                     or `joining`: there may be no files of the log yet
///     reached 00…0412 00…0977      a ``LogMark``, overwritten in place
///     checksum 1c291ca3            of that line, and overwritten with it
///
/// libraft's directories have the same file with `aloft log 1 node 3`, and `arriving` where entries
/// may be missing that the member has confirmed. The file is written again at each start and
/// stop, so a copy, for example from a backup, has another creation time than the line says.
package struct MemberFile {
  package static let name = "aloft-member"
  static let bytesMax = 256

  private let lines: [Substring]

  /// - Parameter file: open, and locked by the caller if others may write it.
  init(_ file: Int32) {
    var bytes = [UInt8](repeating: 0, count: Self.bytesMax)
    let count = unsafe bytes.withUnsafeMutableBytes {
      unsafe pread(file, $0.baseAddress, $0.count, 0)
    }
    self.init(bytes.prefix(max(count, 0)))
  }

  package init(_ bytes: some Collection<UInt8>) {
    lines = String(decoding: bytes, as: UTF8.self).split(separator: "\n")
  }

  var isEmpty: Bool { lines.isEmpty }

  /// The kinds of directory, with the beginning of their first line.
  enum Layout: String, CaseIterable {
    case aloft = "aloft own log 1 node "
    case libraft = "aloft log 1 node "
  }

  /// Nil for a file of a later version.
  var layout: Layout? { Layout.allCases.first { lines.first?.hasPrefix($0.rawValue) == true } }

  var node: NodeID? {
    guard let layout, let number = UInt8(lines[0].dropFirst(layout.rawValue.count)) else {
      return nil
    }
    return NodeID(rawValue: number)
  }

  func has(_ line: String) -> Bool { lines.contains { $0 == line } }

  /// All zeros in a file without one, or with a torn one. Earlier releases write no checksum.
  package var mark: LogMark {
    let words: [Substring] = lines.first { $0.hasPrefix("reached ") }?.split(separator: " ") ?? []
    guard words.count == 3, let batch = UInt64(words[1]), let agreed = UInt64(words[2]) else {
      return LogMark()
    }
    let mark = LogMark(batch: batch, agreed: agreed)
    guard let stored: Substring = lines.first(where: { $0.hasPrefix("checksum ") }) else {
      return mark
    }
    return Self.checksum(of: Self.line(mark)) == stored ? mark : LogMark()
  }

  /// The lines for a mark, which always have the same length. The checksum has a line of its own,
  /// because earlier releases ignore a mark with a further word.
  package static func lines(_ mark: LogMark) -> String {
    let line: String = line(mark)
    return line + checksum(of: line) + "\n"
  }

  private static func checksum(of line: String) -> String {
    "checksum " + Checksum.of(Array(line.utf8)).hexadecimal
  }

  private static func line(_ mark: LogMark) -> String {
    func padded(_ number: UInt64) -> String {
      let digits = String(number)
      return String(repeating: "0", count: 20 - digits.count) + digits
    }
    return "reached \(padded(mark.batch)) \(padded(mark.agreed))\n"
  }

  /// Whether this is a copy of the file that was written. False where the file system has no
  /// creation times.
  func isCopy(_ file: Int32) -> Bool {
    guard let told = lines.first(where: { $0.hasPrefix("born ") }), let born = Self.birth(of: file)
    else { return false }
    return told != born
  }

  /// The line with the creation time; nil where the file system has none.
  static func birth(of file: Int32) -> String? {
    var text = [CChar](repeating: 0, count: Int(ALOFT__FILE_BORN))
    unsafe text.withUnsafeMutableBufferPointer { unsafe aloft__file_birth(file, $0.baseAddress) }
    let line = text.prefix { $0 != 0 }.map { UInt8(bitPattern: $0) }
    return line.isEmpty ? nil : String(decoding: line, as: UTF8.self)
  }

  /// The text of a file for this node.
  static func text(_ node: NodeID, born: String?, state: String) -> String {
    let lines = ["\(Layout.aloft.rawValue)\(node.rawValue)", born ?? "", state]
    return lines.filter { !$0.isEmpty }.joined(separator: "\n") + "\n"
  }

  /// The reason why the log of a copied directory isn't used.
  static func copied(_ path: String, _ node: NodeID) -> RaftLogError {
    RaftLogError(
      errno: ESTALE,
      message: "\(path) is a copy, for example from a backup. Entries that node \(node.rawValue) "
        + "has confirmed since then would be missing, and with its vote the cluster could lose "
        + "them: move the node's data directory aside, and it joins again; if the others are lost, "
        + "use `aloft-node recover`. Only if it was stopped "
        + "before the copy was made, and hasn't run since, delete the line 'born' in "
        + "\(path)/\(name).")
  }
}
