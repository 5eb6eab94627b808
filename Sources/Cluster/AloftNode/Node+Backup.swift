internal import Aloft
internal import AloftAtomics
public import AloftCluster
internal import AloftEngine
internal import AloftLog
import Synchronization

/// The contents of a backup, or of a data directory that was made from one: a cluster's sessions at
/// one moment.
public struct Backup: Sendable, Hashable {
  /// The ID of its cluster.
  public var cluster: UInt64
  /// The last entry of that cluster's log that it contains.
  public var index: UInt64
  /// Number of sessions, including those that were closed a moment before.
  public var sessions: Int
  /// The time of its data, in milliseconds since 1970.
  public var timeMilliseconds: UInt64
}

/// The result of recovering a cluster whose majority is lost.
public struct Recovery: Sendable, Hashable {
  /// The contents of the new data directory. ``Backup/timeMilliseconds`` is when the surviving node
  /// last wrote to its log: writes that were acknowledged later are missing.
  public var backup: Backup
  /// The directory that was used: the most recent of the given ones.
  public var directory: String
  /// The damaged or missing parts of that directory, one sentence each.
  public var faults: [String]
}

extension Node {
  /// Writes a backup of the cluster's sessions to a file, while the cluster continues to work.
  ///
  /// ```swift
  /// let backup = try await node.backup(to: "/backups/sessions")
  /// print("\(backup.sessions) sessions")
  /// ```
  /// It contains everything that any node acknowledged before the call, except sessions that exist
  /// only in the memory of one node. The file appears only when it is complete, and replaces an
  /// older one then. Any thread. The node's thread works on it for a third of a millisecond at a
  /// time.
  /// - Throws: ``NodeFailure`` when the disk is full, the cluster doesn't answer, or another backup
  ///   of this node is under way.
  public func backup(to path: String) async throws -> Backup {
    let summary: BackupSummary = try await result { node, promise in
      BackupJob.start(node, to: path) { promise.complete($0) }
    }
    return Backup(summary)
  }

  /// A backup as a sequence of bytes, to store it in another way.
  ///
  /// ```swift
  /// for try await bytes in node.backup() { try await upload.send(bytes) }
  /// ```
  /// The bytes are a backup only if the sequence ends without an error.
  public func backup() -> BackupBytes { BackupBytes(node: self) }

  /// Makes a data directory from a backup. The node that joins with it founds a new cluster, and
  /// all others join that one, with empty directories.
  ///
  /// Blocks until everything is on the disk, so don't call it on an event loop.
  /// - Parameter directory: missing, or empty: nothing is ever overwritten.
  /// - Throws: ``NodeFailure`` when the file is damaged, truncated or of a later version, or when
  ///   the directory isn't empty.
  @discardableResult
  public static func restore(_ path: String, into directory: String) throws -> Backup {
    do throws(NodeError) {
      return Backup(try Restoring.restore(path, into: directory))
    } catch {
      throw NodeFailure(error.description)
    }
  }

  /// Puts a backup into the ``NodeOptions/store`` of these options. Nodes that join with them
  /// afterwards have its sessions.
  ///
  /// Blocks until everything is committed, so don't call it on an event loop.
  /// - Throws: ``NodeFailure`` when the file is damaged, or a node of that ``NodeOptions/cluster``
  ///   has run there before: nothing is ever overwritten.
  @discardableResult
  public static func restore(_ path: String, intoStoreOf options: NodeOptions) throws -> Backup {
    do throws(NodeError) {
      return Backup(try Restoring.restore(path, intoStoreOf: options))
    } catch {
      throw NodeFailure(error.description)
    }
  }

  /// Makes a data directory from the data of surviving nodes, when a majority is lost for good. The
  /// node that joins with it founds a new cluster, as after ``restore(_:into:)``.
  ///
  /// Blocks until everything is on the disk. The survivors' nodes must have been stopped; their
  /// directories aren't changed.
  /// - Parameter survivors: data directories. Of several the most recent is used.
  @discardableResult
  public static func recover(_ survivors: [String], into directory: String) throws -> Recovery {
    do throws(NodeError) {
      let state = try Restoring.recover(survivors, into: directory)
      return Recovery(
        backup: Backup(state.restored), directory: state.taken, faults: state.faults)
    } catch {
      throw NodeFailure(error.description)
    }
  }

  fileprivate func beginBackup() async throws -> BackupSource {
    try await result { node, promise in node.beginBackup { promise.complete($0) } }
  }

  /// Runs `body` with the node on its home loop, and waits for the result.
  private func result<Value: Sendable>(
    of body: @escaping @Sendable (ClusterNode, Promise<Result<Value, NodeError>>) -> Void
  ) async throws -> Value {
    let node = carried
    let result = await Promise<Result<Value, NodeError>>.value(
      ended: .failure(NodeError("the runtime has been shut down: ask another node"))
    ) { promise in
      relay.loops.send {
        guard let node = node.value else {
          return promise.complete(.failure(NodeError("the node has been shut down")))
        }
        body(node, promise)
      }
    }
    switch result {
    case .success(let value): return value
    case .failure(let error): throw NodeFailure(error.description)
    }
  }
}

/// The bytes of a backup, in pieces of some 128 KiB, which are made as they are requested.
public struct BackupBytes: AsyncSequence, Sendable {
  public typealias Element = [UInt8]
  let node: Node

  /// Returns them in order.
  public struct AsyncIterator: AsyncIteratorProtocol {
    fileprivate let node: Node
    private var state = State.new

    private enum State {
      case new
      case begun(BackupSource)
      case over
    }

    fileprivate init(_ node: Node) { self.node = node }

    /// The next bytes; nil when the backup is complete.
    public mutating func next() async throws -> [UInt8]? {
      // A store may have none yet.
      while let bytes: [UInt8] = try await step() { if !bytes.isEmpty { return bytes } }
      return nil
    }

    private mutating func step() async throws -> [UInt8]? {
      let source: BackupSource
      switch state {
      case .over: return nil
      case .new: source = try await node.beginBackup()
      case .begun(let begun):
        source = begun
        // Gives the loop time for its other work.
        try await Task.sleep(for: .milliseconds(1))
      }
      state = .over
      let gone = BackupStep.failed("the runtime has been shut down: ask another node")
      switch await node.relay.loops.answer(orElse: gone, { source.next() }) {
      case .bytes(let bytes):
        state = .begun(source)
        return bytes
      case .last(let bytes, _): return bytes
      case .failed(let reason): throw NodeFailure(reason)
      }
    }
  }

  /// Starts a backup.
  public func makeAsyncIterator() -> AsyncIterator { AsyncIterator(node) }
}

extension Backup {
  fileprivate init(_ summary: BackupSummary) {
    (cluster, index) = (summary.head.cluster, summary.head.index)
    (sessions, timeMilliseconds) = (Int(clamping: summary.sessions), summary.head.time)
  }

  fileprivate init(_ state: RestoredState) {
    (cluster, index) = (state.former, state.index)
    (sessions, timeMilliseconds) = (Int(clamping: state.sessions), state.time)
  }
}
