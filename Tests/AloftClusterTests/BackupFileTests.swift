import AloftLog
import AloftMembership
import Foundation
import Testing

/// A backup is restored whole, or refused with what is wrong with it; and nothing is written over.
struct BackupFileTests {
  private let folder: String

  init() throws {
    folder = NSTemporaryDirectory() + "aloft-backup-\(UInt64.random(in: 0...UInt64.max))"
    try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: false)
  }

  private static let head = BackupHead(
    forms: 2, cluster: 77, index: 1_000, time: 1_700_000_000_000, clusterName: "keep",
    nodeName: "a")

  /// What stands in pieces doesn't matter to the file.
  private static func backup(
    _ head: BackupHead = Self.head, secret: [UInt8] = Array(1...16)
  ) -> [UInt8] {
    var writer = BackupForm.Writer()
    var bytes = BackupForm.mark + writer.block(.head, head.bytes)
    bytes += writer.block(.secret, secret)
    for piece in 0..<3 {
      bytes += writer.block(.piece, (0..<70).map { UInt8(truncatingIfNeeded: $0 * 31 + piece) })
    }
    return bytes + writer.block(.end, [4, 0, 0, 0, 0, 0, 0, 0])
  }

  /// The sentence that a restore of these bytes is refused with; nil when it isn't.
  private func refusal(_ bytes: [UInt8]) throws -> String? {
    let file = folder + "/backup"
    try Data(bytes).write(to: URL(fileURLWithPath: file))
    do throws(NodeError) {
      _ = try Restoring.restore(file, into: folder + "/data")
    } catch {
      // Nothing is left of the attempt.
      #expect(!FileManager.default.fileExists(atPath: folder + "/data"))
      return error.description
    }
    try FileManager.default.removeItem(atPath: folder + "/data")
    return nil
  }

  private func cleanUp() { try? FileManager.default.removeItem(atPath: folder) }

  @Test("Each byte counts, and so does each that is missing")
  func damage() throws {
    defer { cleanUp() }
    let whole = Self.backup()
    #expect(try refusal(whole) == nil)
    // Tapes are padded.
    #expect(try refusal(whole + [0, 0, 0]) == nil)
    let file = folder + "/backup"
    func isWhole(_ bytes: [UInt8]) throws -> Bool {
      try Data(bytes).write(to: URL(fileURLWithPath: file))
      guard var reader = try? BackupReader(file) else { return false }
      while let block = try? reader.next() {
        if case .end = block { return true }
      }
      return false
    }
    #expect(try isWhole(whole))
    for place in whole.indices {
      var bytes = whole
      bytes[place] ^= 0x10
      #expect(try !isWhole(bytes), "a change of byte \(place) went unnoticed")
      #expect(try !isWhole(Array(whole[..<place])), "\(place) bytes are no backup")
    }
  }

  @Test("A refusal says what has happened to the file")
  func sentences() throws {
    defer { cleanUp() }
    let whole = Self.backup()
    let asText = whole.enumerated().filter { at, byte in
      byte != 13 || at + 1 == whole.count || whole[at + 1] != 10
    }.map(\.element)
    var later = Self.head
    later.form = 9
    let stories: [([UInt8], String)] = [
      ([], "empty"), (Array(whole.dropLast(3)), "cut short"), (asText, "text mode"),
      ([0xFF, 0xFE] + whole.flatMap { [$0, 0] }, "text mode"),
      ([0x1F, 0x8B, 8, 0] + whole, "gzip"),
      (Array("nothing of the kind".utf8), "no backup"), (Self.backup(later), "later version"),
    ]
    for (bytes, word) in stories {
      let text = try refusal(bytes)
      #expect(text?.contains(word) == true, "\(text ?? "it was taken"), and not: \(word)")
    }
  }

  @Test(
    "A directory with something in it stays as it is; an attempt that was killed is begun again")
  func directories() throws {
    defer { cleanUp() }
    let (file, data) = (folder + "/backup", folder + "/data")
    try Data(Self.backup()).write(to: URL(fileURLWithPath: file))
    try FileManager.default.createDirectory(atPath: data, withIntermediateDirectories: false)
    let other = URL(fileURLWithPath: data + "/log")
    try Data([1]).write(to: other)
    #expect(throws: NodeError.self) { try Restoring.restore(file, into: data) }
    #expect(try Data(contentsOf: other) == Data([1]))
    try FileManager.default.removeItem(at: other)

    let restored = try Restoring.restore(file, into: data)
    let identity = try NodeStore(data).read()
    #expect(identity?.cluster == restored.cluster && identity?.incarnation.rawValue == 0)
    #expect(restored.former == 77 && restored.sessions == 4 && restored.cluster != 77)
    // Killed before its last step: no node starts with that.
    try FileManager.default.createDirectory(
      atPath: data + "/restoring", withIntermediateDirectories: false)
    #expect(throws: NodeError.self) { try NodeStore(data).read() }
    _ = try Restoring.restore(file, into: data)
    #expect(try NodeStore(data).read() != nil)
  }

  @Test("A state begins as snapshots do, with the cluster's secret or before it had one")
  func beginning() throws {
    defer { cleanUp() }
    let file = folder + "/backup"
    let secrets: [[UInt8]] = [Array(1...16), []]
    for (number, secret) in secrets.enumerated() {
      let data = folder + "/data-\(number)"
      try Data(Self.backup(secret: secret)).write(to: URL(fileURLWithPath: file))
      _ = try Restoring.restore(file, into: data)
      var found: [UInt8]?
      _ = try #require(try OwnLog(data + "/log", writtenAt: 0)).replay(
        restore: { _, bytes in
          guard let parts = SnapshotForm.parts(ofSnapshot: bytes) else { return false }
          found = parts.secret ?? []
          return (try? ClusterState(snapshot: parts.cluster)) == ClusterState()
        }, apply: { _, _ in })
      #expect(found == secret)
      let files: [String] = try FileManager.default.subpathsOfDirectory(atPath: data)
      #expect(
        files.filter { !$0.hasPrefix("log/snapshot-") }.sorted()
          == ["identity", "log", "log/aloft-member", "log/log-1", "restored"])
      #expect(files.count == 6)
    }
  }

  @Test("The backup that there was stays until the next one is whole")
  func target() throws {
    defer { cleanUp() }
    let file = folder + "/backup"
    try Data([1, 2]).write(to: URL(fileURLWithPath: file))
    do {
      let target = try BackupTarget(file)
      try target.write([3])
      #expect(throws: NodeError.self) { _ = try BackupTarget(file) }
    }
    #expect(try Data(contentsOf: URL(fileURLWithPath: file)) == Data([1, 2]))
    var target = try BackupTarget(file)
    try target.write([4, 5, 6])
    try target.finish()
    #expect(try Data(contentsOf: URL(fileURLWithPath: file)) == Data([4, 5, 6]))
    #expect(try FileManager.default.contentsOfDirectory(atPath: folder) == ["backup"])
  }
}
