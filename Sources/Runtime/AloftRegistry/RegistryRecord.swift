import AloftAtomics
import Synchronization

/// What the table's entry points to when a name has more to it than one target: a name that is
/// watched, or a group.
///
/// Its state is one immutable block: the members, the watches, and a number that goes up with each
/// change of the members. To change it is to exchange the block's address for that of a changed
/// copy, so changes of one name have one order, and whoever makes one knows its number and which
/// watches must hear of it. A replaced block is read on by those who found it before, and is
/// freed when none of them can be left (`Directory.retire`).
///
/// **Threads**: any, inside a section that holds reclamation off. No call waits; a change costs
/// about the same however many members and watches there are (``WordSet``).
@safe
struct RegistryRecord: Equatable {
  /// The address of its state, and on a line of its own whose turn it is.
  private static let bytes = 2 * MemoryLine.bytes
  /// The first 16 bytes of what is retired are `Epochs`' while others may still read the rest.
  private static let stateWord = 2

  let base: UnsafeMutableRawPointer

  private var memory: HardwareMemory { unsafe HardwareMemory(base: base) }

  init(_ target: Target) {
    unsafe base = unsafe UnsafeMutableRawPointer(bitPattern: UInt(target.word & ~15))
      .unsafelyUnwrapped
  }

  /// Of one member or none, and one watch or none.
  init(member: Target?, watch: Watch? = nil) {
    unsafe base = .allocate(byteCount: Self.bytes, alignment: MemoryLine.bytes)
    unsafe base.initializeMemory(as: UInt8.self, repeating: 0, count: Self.bytes)
    let state = RecordState(
      version: 0, isSealed: false,
      members: member.map { WordSet.empty.adding(UInt($0.word)).set } ?? .empty,
      watches: watch.map { WordSet.empty.adding($0.word).set } ?? .empty)
    memory.storeRelease(Self.stateWord, state.address)
  }

  static func == (a: RegistryRecord, b: RegistryRecord) -> Bool { unsafe a.base == b.base }

  var target: Target { unsafe Target(word: UInt64(UInt(bitPattern: base)) | 4) }

  @inline(__always)
  var state: RecordState { RecordState(address: memory.loadAcquire(Self.stateWord)) }

  /// Puts `next` in the place of `old`; false when another change came first, and `next` is gone.
  /// With true, `old` is the caller's to retire.
  func exchange(_ old: RecordState, _ next: RecordState) -> Bool {
    if memory.compareExchangeSequential(Self.stateWord, old.address, next.address) == old.address {
      return true
    }
    next.free()
    return false
  }

  /// Takes a number, for whoever picks a member in turn.
  func takeTurn() -> UInt {
    let turn = unsafe (base + MemoryLine.bytes).assumingMemoryBound(to: Atomic<UInt>.self)
    return unsafe turn.pointee.wrappingAdd(1, ordering: .relaxed).oldValue
  }

  /// A record that never came into a table.
  func free() {
    let state = state
    state.memberWords.free()
    state.watchWords.free()
    state.free()
    unsafe base.deallocate()
  }
}

/// One state of a ``RegistryRecord``; immutable once it is published.
///
///     16 bytes for `Epochs` | version | sealed | members | watches | `MembersByLoop`
@safe
struct RecordState {
  let pointer: UnsafeMutablePointer<UInt>

  init(address: UInt) {
    unsafe pointer = unsafe UnsafeMutablePointer(bitPattern: address).unsafelyUnwrapped
  }

  init(version: UInt, isSealed: Bool, members: WordSet, watches: WordSet) {
    unsafe pointer = .allocate(capacity: 7)
    unsafe pointer[2] = version
    unsafe pointer[3] = isSealed ? 1 : 0
    unsafe pointer[4] = members.address
    unsafe pointer[5] = watches.address
    unsafe pointer[6] = 0
  }

  var address: UInt { unsafe UInt(bitPattern: pointer) }
  /// One up with each change of the members.
  var version: UInt { unsafe pointer[2] }
  /// Nothing is changed any more: the entry is about to lead elsewhere.
  var isSealed: Bool { unsafe pointer[3] != 0 }
  /// Words of targets.
  @inline(__always)
  var memberWords: WordSet { unsafe WordSet(address: pointer[4]) }
  /// Addresses of watches, each with a reference.
  var watchWords: WordSet { unsafe WordSet(address: pointer[5]) }

  @inline(__always)
  var count: Int { memberWords.count }
  var watchCount: Int { watchWords.count }

  @inline(__always)
  subscript(index: Int) -> Target { Target(word: UInt64(memberWords[index])) }

  func contains(_ member: Target) -> Bool { memberWords.contains(UInt(member.word)) }

  var members: [Target] {
    var all: [Target] = []
    all.reserveCapacity(count)
    memberWords.forEach { all.append(Target(word: UInt64($0))) }
    return all
  }

  /// Each is alive while the caller's section holds: a watch is let go of by `retire` as well.
  func forEachWatch(_ body: (Watch) -> Void) {
    watchWords.forEach { word in
      let address = unsafe UnsafeRawPointer(bitPattern: word).unsafelyUnwrapped
      body(unsafe Unmanaged<Watch>.fromOpaque(address).takeUnretainedValue())
    }
  }
}

extension Watch {
  /// What a record keeps of it.
  var word: UInt { unsafe UInt(bitPattern: Unmanaged.passUnretained(self).toOpaque()) }
}
