import AloftAtomics
import AloftEngine
package import AloftLog
import AloftSystem

/// Writes a backup to a file, on a thread of its own, because a disk may be slow.
package final class BackupJob: @unchecked Sendable {
  // @unchecked: `node` is only passed on to its loop, and `done` is called once.
  private let node: ClusterNode
  private let loop: EventLoop
  private let path: String
  private let done: (Result<BackupSummary, NodeError>) -> Void

  private static let ended = NodeError("the runtime has been shut down: ask another node")
  /// The pause between two steps, in which the loop does its other work.
  private static let pauseMicroseconds: UInt32 = 1_000

  private init(
    _ node: ClusterNode, _ path: String,
    _ done: @escaping (Result<BackupSummary, NodeError>) -> Void
  ) {
    (self.node, loop, self.path, self.done) = (node, node.loop, path, done)
  }

  /// Any thread. `done` is called on the node's loop, once; if that has ended, it isn't called.
  package static func start(
    _ node: ClusterNode, to path: String,
    _ done: @escaping (Result<BackupSummary, NodeError>) -> Void
  ) {
    let job = BackupJob(node, path, done)
    if startThread(named: "aloft-backup", { job.run() }) != 0 {
      job.complete(.failure(NodeError("no thread can be created for the backup: raise the limit")))
    }
  }

  private func run() {
    do throws(NodeError) {
      complete(.success(try write()))
    } catch {
      complete(.failure(error))
    }
  }

  private func complete(_ result: Result<BackupSummary, NodeError>) {
    loop.executeUnrefused { [self] in done(result) }
  }

  private func write() throws(NodeError) -> BackupSummary {
    var target = try BackupTarget(path)
    let source = try ask { [self] answer in node.beginBackup { answer.complete($0) } }.get()
    do throws(NodeError) {
      while true {
        switch try ask({ $0.complete(source.next()) }) {
        case .bytes(let bytes):
          try target.write(bytes)
          usleep(Self.pauseMicroseconds)
        case .last(let bytes, let summary):
          try target.write(bytes)
          try target.finish()
          return summary
        case .failed(let reason): throw NodeError(reason)
        }
      }
    } catch {
      loop.executeUnrefused { source.cancel() }
      throw error
    }
  }

  /// Runs `body` on the node's loop, and waits until the promise is completed.
  private func ask<Value: Sendable>(
    _ body: @escaping @Sendable (Promise<Value?>) -> Void
  ) throws(NodeError) -> Value {
    let value = Promise<Value?>.wait(ended: nil) { promise in
      loop.executeUnrefused { body(promise) }
    }
    guard let value else { throw Self.ended }
    return value
  }
}
