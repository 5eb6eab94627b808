import Foundation

/// The clusters of release 0.6.0 whose logs libraft has written.
package enum LibraftArchive: String, CaseIterable, Sendable {
  /// The node `s`, with a snapshot.
  case one = "libraft-one"
  /// The nodes `a`, `b` and `c`, without one.
  case three = "libraft-three"

  /// The names of the nodes, whose numbers begin with 1.
  package var nodes: [String] { self == .one ? ["s"] : ["a", "b", "c"] }

  /// Puts its `key`, and a data directory with the name of each node, into an existing folder.
  package func unpack(into folder: String) throws {
    let archive = URL(fileURLWithPath: #filePath + "/../../../Released/784d9d7/data.tar.xz")
    let tar: Process = try Process.run(
      URL(fileURLWithPath: "/usr/bin/env"),
      arguments: [
        "tar", "--no-same-owner", "--warning=no-timestamp", "--strip-components=1", "-xJf",
        archive.standardized.path, "-C", folder, rawValue,
      ])
    tar.waitUntilExit()
    guard tar.terminationStatus == 0 else { throw CocoaError(.fileReadCorruptFile) }
    // This is how a stopped node's directory is moved.
    for node in nodes {
      let path: String = "\(folder)/\(node)/log/aloft-member"
      let lines: [Substring] = try String(contentsOfFile: path, encoding: .utf8)
        .split(separator: "\n", omittingEmptySubsequences: false)
      try lines.filter { !$0.hasPrefix("born ") }.joined(separator: "\n")
        .write(toFile: path, atomically: false, encoding: .utf8)
    }
  }
}
