import AloftMembership
package import AloftSession
import Synchronization

/// A log's client whose sessions are built from a snapshot on the disk's thread.
package protocol SessionLogClient: AnyObject {
  var sessionLimits: SessionLimits { get }
  /// Replaces all state. Nil stands for a snapshot that is damaged, or of a later version.
  func restore(index: UInt64, state: SnapshotBuilder.State?)
}

/// Makes a node's state from a snapshot's bytes, which may be cut anywhere. It keeps one piece of
/// them at most, so the snapshot is never in memory beside its sessions.
package struct SnapshotBuilder {
  /// What a whole snapshot has had.
  package struct State {
    package let secret: [UInt8]?
    package let cluster: [UInt8]
    package let sessions: SessionStore
  }

  /// Nil once the bytes were found malformed.
  private var restorer: SessionRestorer?
  private var head: (secret: [UInt8]?, cluster: [UInt8])?
  /// The beginning of the head, or of a piece.
  private var rest: [UInt8] = []

  /// - Parameter limits: those of the store that the state will replace.
  package init(limits: SessionLimits) { restorer = SessionRestorer(limits: limits) }

  /// Takes the next bytes.
  package mutating func take(_ bytes: UnsafeRawBufferPointer) {
    guard restorer != nil else { return }
    guard !rest.isEmpty else {
      rest = unsafe Array(bytes.dropFirst(takeWhole(bytes)))
      return
    }
    var joined: [UInt8] = exchange(&rest, with: [])
    unsafe joined.append(contentsOf: bytes)
    let used: Int = unsafe joined.withUnsafeBytes { unsafe takeWhole($0) }
    joined.removeFirst(used)
    rest = joined
  }

  /// Returns the number of bytes that it has used.
  private mutating func takeWhole(_ bytes: UnsafeRawBufferPointer) -> Int {
    var left: UnsafeRawBufferPointer = unsafe bytes
    if head == nil {
      guard let parts = unsafe SnapshotForm.parts(ofSnapshot: bytes) else { return 0 }
      head = unsafe (parts.secret, parts.cluster)
      unsafe left = parts.sessions
    }
    do {
      while left.count >= MemoryLayout<UInt64>.size {
        let length: Int = unsafe try SessionRestorer.length(ofPieceAt: left)
        guard length <= left.count else { break }
        unsafe try restorer?.take(UnsafeRawBufferPointer(rebasing: left[..<length]))
        unsafe left = UnsafeRawBufferPointer(rebasing: left[length...])
      }
    } catch {
      restorer = nil
      return bytes.count
    }
    return bytes.count - left.count
  }

  /// Nil unless the bytes were exactly one snapshot.
  package mutating func finish() -> State? {
    guard let head, rest.isEmpty, let store: SessionStore = try? restorer.take()?.finish() else {
      return nil
    }
    return State(secret: head.secret, cluster: head.cluster, sessions: store)
  }
}

/// A snapshot on its way from the disk to a log's client.
package final class SnapshotLoad: @unchecked Sendable {
  // @unchecked: the disk's thread has it until it reports the end, and then the home loop.
  /// Nil for a client that wants the bytes.
  private var builder: SnapshotBuilder?
  private var bytes: [UInt8] = []
  private let isCancelled: Atomic<Bool> = .init(false)

  init(for client: (any ReplicatedLogClient)?) {
    builder = (client as? any SessionLogClient).map { SnapshotBuilder(limits: $0.sessionLimits) }
  }

  /// Takes the next bytes. Returns false if the rest isn't wanted.
  package func take(_ part: [UInt8]) -> Bool {
    if builder == nil { bytes += part }
    unsafe part.withUnsafeBytes { unsafe builder?.take($0) }
    return !isCancelled.load(ordering: .relaxed)
  }

  /// Any thread.
  func cancel() { isCancelled.store(true, ordering: .relaxed) }

  func deliver(index: UInt64, to client: any ReplicatedLogClient) {
    if let client = client as? any SessionLogClient {
      client.restore(index: index, state: builder?.finish())
    } else {
      unsafe bytes.withUnsafeBytes { unsafe client.restore(index: index, snapshot: $0) }
    }
  }
}
