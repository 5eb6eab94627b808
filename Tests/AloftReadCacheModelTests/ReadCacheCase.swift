import AloftAtomics
import AloftMembership
import AloftSession
import ModelChecker

/// A small case of the read cache for the checker: the home loop changes copies while other threads
/// read one session. Both run the code of a node.
///
/// A hit must be one whole version of that session. A reader who knows that the home loop has made
/// its changes must find exactly what they leave.
final class ReadCacheCase {
  /// A version of a session. Each word of its copy differs from that of any other version.
  struct Copy {
    var id: SessionID
    var version: UInt64
    var principal: Principal = .anyone
    var endsAtMs: UInt64 = .max

    var summary: SessionSummary {
      SessionSummary(
        phase: .active, version: version, firstEvent: 10 * version, nextEvent: 11 * version)
    }

    /// Two words for versions 1 to 7, so that all use the same blocks.
    var state: [UInt8] { Array(repeating: UInt8(version), count: 8 + Int(version)) }
  }

  /// What the home loop does.
  enum Step {
    case insert(Copy)
    case remove(SessionID)
    case revoke
    case serve(untilMs: UInt64)
    case setClock(wallOffsetMs: UInt64)
  }

  private typealias Writer = ReadCacheWriterCore<FaultyMemory>

  static let slot = Slot(rawValue: 5)
  /// The session that is read, and when.
  static let session: SessionID = id(1)
  static let nowMs: UInt64 = 50

  // Where things are: the root, a word for the news, the first index, and the first block.
  private static let news: Int = ReadCache.Root.words
  static let index: Range<Int> = (news + 1)..<(news + 66)
  private static let block: Int = index.upperBound
  private static let words: Int = block + ReadCache.chunkWords + 129

  static func id(_ number: UInt64) -> SessionID { SessionID(high: number, low: number, slot: slot) }

  /// Words of the first block, from one on.
  static func blockWords(_ first: Int, count: Int = 1) -> Range<Int> {
    (block + first)..<(block + first + count)
  }

  let model = Model(words: words)
  /// The versions that readers have found in any execution; 0 for a miss.
  private(set) var found: Set<UInt> = []
  // Raw memory: a fiber that is forgotten must hold neither an object nor an access to one.
  private let writer: UnsafeMutablePointer<Writer> = .allocate(capacity: 1)
  private let nextAddress: UnsafeMutablePointer<Int> = .allocate(capacity: 1)

  /// `leaves` is the version that can be read after `steps`, or 0.
  init(
    before: [Step], steps: [Step], leaves: UInt, readers: Int = 1,
    fault: @escaping FaultyMemory.Fault = { $1 }
  ) {
    let (writer, nextAddress) = (writer, nextAddress)
    nextAddress.initialize(to: Self.index.lowerBound)
    model.prepare {
      let root = FaultyMemory(real: model.memory, fault: fault)
      writer.initialize(
        to: Writer(root: root, bytesMax: 0) { words in
          defer { nextAddress.pointee += words }
          return UInt(nextAddress.pointee)
        })
      for step in [.serve(untilMs: 100)] + before { _ = Self.run(step, writer) }
    }
    let (prepared, preparedAddress) = (writer.pointee, nextAddress.pointee)
    model.thread("home loop") { [unowned model] in
      (writer.pointee, nextAddress.pointee) = (prepared, preparedAddress)
      for step in steps {
        if let usedAtMs: UInt64 = Self.run(step, writer) { model.record(UInt(usedAtMs)) }
      }
      model.memory.storeRelease(Self.news, 1)
    }
    let copies: [Copy] = (before + steps).compactMap { step in
      if case .insert(let copy) = step { copy } else { nil }
    }
    for reader in 0..<readers {
      model.thread("reader \(reader)") { [unowned model, cache = prepared.cache] in
        let isLate: Bool = model.memory.loadAcquire(Self.news) == 1
        let version: UInt = Self.read(cache, copies, model)
        if isLate && version != leaves { model.fail("stale: version \(version), not \(leaves)") }
        model.record(version)
      }
    }
    model.finally { [unowned self] in judge($0) }
  }

  deinit {
    writer.deinitialize(count: 1).deallocate()
    nextAddress.deallocate()
  }

  /// Returns the time of the last use, if the step removes the session that is read.
  private static func run(_ step: Step, _ writer: UnsafeMutablePointer<Writer>) -> UInt64? {
    switch step {
    case .insert(let copy):
      let isInserted: Bool = withUnsafeTemporaryAllocation(byteCount: 16, alignment: 8) { bytes in
        bytes.copyBytes(from: copy.state)
        let state = UnsafeRawBufferPointer(rebasing: bytes[..<copy.state.count])
        return writer.pointee.insert(
          copy.id, of: copy.principal, copy.summary, state: state, endsAtMs: copy.endsAtMs,
          usedAtMs: 0)
      }
      precondition(isInserted, "no room for a copy")
    case .remove(let id):
      let usedAtMs: UInt64 = writer.pointee.remove(id)
      return id == session ? usedAtMs : nil
    case .revoke: writer.pointee.revoke(slot)
    case .serve(let untilMs): writer.pointee.serve(until: untilMs * 1_000_000)
    case .setClock(let wallOffsetMs): writer.pointee.setClock(wallOffsetMs: wallOffsetMs)
    }
    return nil
  }

  private static func read(
    _ cache: ReadCacheCore<FaultyMemory>, _ copies: [Copy], _ model: Model
  ) -> UInt {
    var version: UInt = 0
    _ = cache.read(session, by: .anyone, now: nowMs * 1_000_000) { summary, state in
      guard let copy = copies.first(where: { $0.summary == summary }),
        copy.state.elementsEqual(state)
      else { return model.fail("torn: \(summary) with \(Array(state))") }
      if copy.id != session || copy.principal != .anyone { model.fail("foreign: \(copy)") }
      version = UInt(summary.version)
    }
    return version
  }

  /// The removal of version 1 must see each read of it, or a session in use could end as idle.
  private func judge(_ records: [[UInt]]) -> String? {
    let versions: [UInt] = records.dropFirst().flatMap { $0 }
    found.formUnion(versions)
    guard versions.contains(1), let usedAtMs = records[0].first, usedAtMs < Self.nowMs else {
      return nil
    }
    return "unseen: a read at \(Self.nowMs) ms, but a last use at \(usedAtMs) ms"
  }
}
