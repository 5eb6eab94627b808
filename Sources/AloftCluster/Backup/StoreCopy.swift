import AloftLog
import AloftMembership
import AloftPostgres
import AloftSession
import AloftSystem
import Synchronization

/// Reads all sessions of a store as of one moment, for a backup: on a thread and a connection of
/// its own, some slots at a time, and no faster than the pieces are taken.
final class StoreCopy: Sendable {
  enum Step {
    /// The first: an index above that of every session.
    case index(UInt64)
    case piece(SessionCopyPiece)
    case failed(String)
  }

  private struct Cancelled: Error {}

  private let store: PostgresStore
  private let steps: Mutex<[Step]> = Mutex([])
  private let isCancelled: Atomic<Bool> = Atomic(false)

  /// The stored bytes of the slots that are in memory together.
  private static let rangeBytes: UInt64 = 128 << 20
  private static let stepsMax: Int = 32

  init(_ location: StoreLocation) throws(NodeError) {
    do {
      store = try PostgresStore(location, silence: .seconds(50))
    } catch {
      throw NodeError(error.description)
    }
    guard startThread({ self.run() }) == 0 else {
      throw NodeError("no thread can be created for the backup: raise the limit")
    }
  }

  var isUnderWay: Bool { !isCancelled.load(ordering: .relaxed) }

  func cancel() {
    isCancelled.store(true, ordering: .relaxed)
    store.interrupt()
  }

  /// Nil if the next one isn't there yet.
  func next() -> Step? { steps.withLock { $0.isEmpty ? nil : $0.removeFirst() } }

  private func run() {
    defer { store.close() }
    do {
      var sessions: UInt64 = 0
      try store.withSnapshot { index, bytes in
        try add(.index(index))
        try add(.piece(SessionCopyPiece(bytes: SessionStore.fencePiece(appliedIndex: index))))
        let width: Int = max(1, Slot.count / Int(1 + bytes / Self.rangeBytes))
        for first in stride(from: 0, to: Slot.count, by: width) {
          let range: Range<UInt16> = UInt16(first)..<UInt16(min(first + width, Slot.count))
          sessions += try copy(SlotMask(range.map { Slot(rawValue: $0) }))
        }
      }
      let last: [UInt8] = SessionStore.lastPiece(sessions: sessions)
      try add(.piece(SessionCopyPiece(bytes: last, sessions: sessions)))
    } catch {
      try? add(.failed("the store can't be read (\(error)): start the backup again"))
    }
  }

  /// Returns the number of sessions.
  private func copy(_ slots: SlotMask) throws -> UInt64 {
    let sessions: SessionStore = SessionStore()
    var loader: SlotLoader = SlotLoader(slots)
    var damaged: UInt64?
    try store.load(slots) { row in
      do { try loader.take(row, into: sessions) } catch { damaged = row.index }
      return damaged == nil
    }
    if let damaged { throw NodeError("index \(damaged) is damaged, or of a later version") }
    sessions.beginCopy()
    // The whole copy has one first piece, and one last.
    _ = sessions.nextCopyPiece()
    while let piece: SessionCopyPiece = sessions.nextCopyPiece(), piece.sessions == nil {
      try add(.piece(piece))
    }
    return UInt64(sessions.count)
  }

  private func add(_ step: Step) throws(Cancelled) {
    while isUnderWay, steps.withLock({ $0.count >= Self.stepsMax }) { usleep(2_000) }
    guard isUnderWay else { throw Cancelled() }
    steps.withLock { $0.append(step) }
  }
}
