package import AloftEngine
package import AloftMembership
import AloftRaft
import AloftSystem
import CAloftRaft

/// The engine that keeps a log. Users know it as `NodeOptions.LogEngine`.
package enum LogEngine: String, Sendable, CaseIterable {
  case libraft
  case aloft

  /// The engine of a new cluster.
  package static let standard: LogEngine = .aloft
  /// Those that Aloft was built with, the usual one first.
  package static let available: [LogEngine] =
    aloft__raft_is_built() ? [.aloft, .libraft] : [.aloft]

  /// The engine that has written the log in a directory; nil if there is none, or this build lacks
  /// it.
  package init?(ofLogIn directory: String) {
    let file = unsafe Glibc.open("\(directory)/\(MemberFile.name)", O_RDONLY | O_CLOEXEC)
    guard file >= 0 else { return nil }
    defer { _ = close(file) }
    guard let engine = MemberFile(file).engine, Self.available.contains(engine) else { return nil }
    self = engine
  }

  /// The engine whose messages begin with this byte.
  package init?(ofMessage first: UInt8?) {
    switch first {
    case RaftCodec.mark: self = .aloft
    case RaftCodec.othersMark: self = .libraft
    default: return nil
    }
  }

  /// Opens a log in a directory of its own: a ``RaftLog`` (RAFT.md), or a ``MemberLog``
  /// (RAFT.md), whose engine the simulator runs, too.
  package func open(
    _ options: RaftLogOptions, on loop: EventLoop, client: any ReplicatedLogClient
  ) throws(RaftLogError) -> any NodeLog {
    switch self {
    case .libraft: try RaftLog(options, on: loop, client: client)
    case .aloft: try MemberLog(options, on: loop, client: client)
    }
  }
}
