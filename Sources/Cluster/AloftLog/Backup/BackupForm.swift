import AloftMembership
import AloftSession

/// The head of a backup: its time, and the cluster that it is from.
package struct BackupHead: Hashable, Sendable {
  /// The form of the file.
  package var form: UInt16
  /// The newest form of entries that the cluster wrote.
  package var forms: UInt8
  /// The cluster's number.
  package var cluster: UInt64
  /// The last entry of the log that the backup contains.
  package var index: UInt64
  /// When it was made, in milliseconds since 1970.
  package var time: UInt64
  package var clusterName: String
  package var nodeName: String

  package init(
    forms: UInt8, cluster: UInt64, index: UInt64, time: UInt64, clusterName: String,
    nodeName: String
  ) {
    let steps: [UInt8] = [
      Forms.extended, Forms.timed, Forms.compact, Forms.messaging, Forms.exact, Forms.causal,
    ]
    form = 1 + UInt16(steps.count { $0 <= forms })
    (self.forms, self.cluster, self.index, self.time) = (forms, cluster, index, time)
    (self.clusterName, self.nodeName) = (clusterName, nodeName)
  }

  /// The newest form that this version reads. Any change of the file, or of a snapshot's pieces,
  /// needs a new one.
  package static let newest: UInt16 = 7
}

/// A backup is a mark of 16 bytes, followed by blocks: a head, the cluster's secret, the sessions
/// as pieces of a snapshot, and an end. The checksum of each block covers the block and everything
/// before it, so that anything that is damaged, missing, doubled or out of place is detected.
///
/// | block | contents |
/// |---|---|
/// | head | form (2 bytes), forms (1), 5 zeros, cluster, index, time, two texts behind a length |
/// | secret | 16 bytes, or none |
/// | piece | as `SessionStore` writes and reads it |
/// | end | the number of sessions |
///
/// Before each: length (4 bytes), kind (1), 3 zeros, checksum. All numbers are little-endian.
package enum BackupForm {
  package enum Kind: UInt8 {
    case head = 1
    case secret, piece, end
  }

  /// Begins with a byte that no text has, and contains two kinds of line ends, which a copy in text
  /// mode changes.
  package static let mark: [UInt8] = [0x89] + Array("ALOFT\r\n\u{1A}\nbackup".utf8)
  static let blockHead = 16

  /// Writes blocks.
  package struct Writer {
    private var sum = WordSum.of(mark)

    package init() {}

    package mutating func block(_ kind: Kind, _ contents: [UInt8]) -> [UInt8] {
      var bytes: [UInt8] = []
      bytes.reserveCapacity(blockHead + contents.count)
      bytes.put(UInt32(contents.count))
      bytes.put(UInt32(kind.rawValue))
      sum = WordSum.of(contents, after: WordSum.of(bytes, after: sum))
      bytes.put(sum)
      return bytes + contents
    }
  }
}

extension BackupHead {
  package var bytes: [UInt8] {
    var bytes: [UInt8] = []
    bytes.put(form)
    bytes += [forms, 0, 0, 0, 0, 0]
    for number in [cluster, index, time] { bytes.put(number) }
    for text in [clusterName, nodeName] {
      let text = Array(text.utf8.prefix(255))
      bytes.append(UInt8(text.count))
      bytes += text
    }
    return bytes
  }

  /// Nil for bytes that aren't a head. Of a later form, only the first 32 bytes are read.
  init?(_ bytes: [UInt8]) {
    guard bytes.count >= 32 else { return nil }
    form = UInt16(bytes[0]) | UInt16(bytes[1]) << 8
    forms = bytes[2]
    (cluster, index, time) = (bytes.long(at: 8), bytes.long(at: 16), bytes.long(at: 24))
    (clusterName, nodeName) = ("", "")
    if form > Self.newest { return }
    var texts: [String] = []
    var at = 32
    for _ in 0..<2 {
      guard at < bytes.count, at + 1 + Int(bytes[at]) <= bytes.count,
        let text = String(validating: bytes[at + 1..<at + 1 + Int(bytes[at])], as: UTF8.self)
      else { return nil }
      texts.append(text)
      at += 1 + Int(bytes[at])
    }
    (clusterName, nodeName) = (texts[0], texts[1])
  }
}

/// Little-endian numbers.
extension [UInt8] {
  package mutating func put<Number: FixedWidthInteger>(_ number: Number) {
    for byte in 0..<Number.bitWidth / 8 {
      append(UInt8(truncatingIfNeeded: number >> Number(8 * byte)))
    }
  }

  /// There must be enough bytes.
  func long(at place: Int) -> UInt64 {
    (0..<8).reduce(0) { $0 | UInt64(self[place + $1]) << UInt64(8 * $1) }
  }
}
