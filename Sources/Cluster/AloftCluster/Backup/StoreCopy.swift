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
  private let usedAt = Mutex(ContinuousClock.now)
  /// The stored bytes of the slots that are in memory together.
  private let bytesMax: Int

  /// Each piece reads the journal again, so a large store gets larger pieces, up to `bytesMax`.
  private static let pieceBytesUsual: Int = 32 << 20
  private static let piecesUsual: Int = 16
  /// From this size on, it is worth a statement to skip an entry that has only other slots.
  private static let largeEntryBytes: Int = 64 << 10
  private static let stepsMax: Int = 32

  init(_ location: StoreLocation, bytesMax: Int) throws(NodeError) {
    self.bytesMax = bytesMax
    do {
      store = try PostgresStore(location, silence: .seconds(50))
    } catch {
      throw NodeError(error.description)
    }
    guard startThread(named: "aloft-backup", { self.run() }) == 0 else {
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
      try store.withSnapshot { index in
        try add(.index(index))
        try add(.piece(SessionCopyPiece(bytes: SessionStore.fencePiece(appliedIndex: index))))
        sessions = try copyAll()
      }
      let last: [UInt8] = SessionStore.lastPiece(sessions: sessions)
      try add(.piece(SessionCopyPiece(bytes: last, sessions: sessions)))
    } catch {
      let reason: String = "the store can't be read (\(error)): start the backup again"
      steps.withLock { $0.append(.failed(reason)) }
    }
  }

  /// Returns the number of sessions.
  private func copyAll() throws -> UInt64 {
    var rest = SlotMask((0..<UInt16(Slot.count)).map { Slot(rawValue: $0) })
    var sizes: SlotSizes = try store.measure(rest)
    var largeEntries: [UInt64: [Slot]] = [:]
    try store.readEntries(
      of: rest,
      take: { row in
        // A damaged one is reported when it is loaded.
        if case .entry(let index, let bytes) = row, let slots = try? sizes.add(entry: bytes),
          bytes.count >= Self.largeEntryBytes
        {
          largeEntries[index] = slots
        }
        return isUnderWay
      })
    let wanted: Int = max(Self.pieceBytesUsual, sizes.bytes.reduce(0, +) / Self.piecesUsual)
    var sessions: UInt64 = 0
    while !rest.isEmpty {
      guard isUnderWay else { throw Cancelled() }
      let piece: SlotMask = sizes.piece(of: rest.slots, bytesMax: min(bytesMax, wanted))
      sessions += try copy(piece) { largeEntries[$0]?.contains(where: piece.contains) ?? true }
      rest = rest.subtracting(piece)
    }
    return sessions
  }

  private func copy(_ slots: SlotMask, needsEntry: (UInt64) -> Bool) throws -> UInt64 {
    let sessions: SessionStore = SessionStore()
    var loader: SlotLoader = SlotLoader(slots)
    var damaged: UInt64?
    func take(_ row: JournalRow) -> Bool {
      do { try loader.take(row, into: sessions) } catch { damaged = row.index }
      return damaged == nil
    }
    if try store.readImages(of: slots, take) {
      try store.readEntries(of: slots, isWanted: needsEntry, take: take)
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

  private func add(_ step: Step) throws {
    while isUnderWay, steps.withLock({ $0.count >= Self.stepsMax }) {
      usleep(2_000)
      guard usedAt.withLock({ .now > $0 + .milliseconds(500) }) else { continue }
      try store.keepAlive()
      usedAt.withLock { $0 = .now }
    }
    guard isUnderWay else { throw Cancelled() }
    steps.withLock { $0.append(step) }
  }
}
