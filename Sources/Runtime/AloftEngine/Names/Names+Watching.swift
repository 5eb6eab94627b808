package import AloftAtomics
package import AloftRegistry
import Synchronization

/// A watch whose changes are told on an event loop.
package final class LoopWatch: Watch, @unchecked Sendable {
  // @unchecked: immutable, but for what `Watch` proves itself.
  private let loop: EventLoop
  private let body: @Sendable (NameChange) -> Void

  package init(on loop: EventLoop, _ body: @escaping @Sendable (NameChange) -> Void) {
    self.loop = loop
    self.body = body
  }

  // One job is under way at a time, so it need not be refused.
  override package func wake() {
    loop.executeUnrefused { self.loop.workList.callEach(self.takeReady()) { self.deliver($1) } }
  }

  override package func report(_ change: NameChange) { body(change) }
}

/// A watch under way, with the key that it is for. Any thread.
package final class KeyWatch: Sendable {
  package let loop: EventLoop
  /// Owners of the name, one at most, or members of the group when the watch began.
  package let initial: [Target]
  private let names: Names
  private let watch: LoopWatch
  private let key: KeptKey
  private let isGroup: Bool
  private let isCancelled = Atomic<Bool>(false)

  fileprivate init(
    _ names: Names, _ watch: LoopWatch, on loop: EventLoop, _ key: KeptKey, isGroup: Bool = false,
    initial: [Target]
  ) {
    self.names = names
    self.watch = watch
    self.loop = loop
    self.key = key
    self.isGroup = isGroup
    self.initial = initial
  }

  /// Nothing is told any more once this has returned, unless a call is under way on the loop.
  /// Idempotent.
  package func cancel() {
    guard !isCancelled.exchange(true, ordering: .acquiringAndReleasing) else { return }
    key.withKey { key in
      if case .name(let name) = key, isGroup {
        names.unwatch(group: name, watch)
      } else {
        names.unwatch(key, watch)
      }
    }
  }
}

/// A key with bytes of its own.
enum KeptKey: Hashable, Sendable, CustomStringConvertible {
  case name([UInt8], hash: UInt)
  case id(UInt64)
  case wideID(WideID)

  init(_ key: DirectoryKey) {
    self =
      switch key {
      case .name(let name): .name(name.bytes, hash: name.hash)
      case .id(let id): .id(id)
      case .wideID(let id): .wideID(id)
      }
  }

  var description: String {
    switch self {
    case .name(let bytes, _): "\"\(String(decoding: bytes, as: UTF8.self))\""
    case .id(let id): "\(id)"
    case .wideID(let id): "\(UInt128(id.high) << 64 | UInt128(id.low))"
    }
  }

  func withKey<Value>(_ body: (DirectoryKey) -> Value) -> Value {
    switch self {
    case .name(let bytes, let hash):
      unsafe bytes.withUnsafeBytes { unsafe body(.name(NameKey($0, hash: hash))) }
    case .id(let id): body(.id(id))
    case .wideID(let id): body(.wideID(id))
    }
  }
}

extension Names {
  /// Has `body` told on `loop` of each change of a key from now on, in order, each once.
  package func watch(
    _ key: DirectoryKey, on loop: EventLoop, _ body: @escaping @Sendable (NameChange) -> Void
  ) -> KeyWatch {
    let watch = LoopWatch(on: loop, body)
    let owner = self.watch(key, watch)
    return KeyWatch(self, watch, on: loop, KeptKey(key), initial: owner.map { [$0] } ?? [])
  }

  /// The same for the members of a group.
  package func watch(
    group: NameKey, on loop: EventLoop, _ body: @escaping @Sendable (NameChange) -> Void
  ) -> KeyWatch {
    let watch = LoopWatch(on: loop, body)
    let members = self.watch(group: group, watch)
    return KeyWatch(
      self, watch, on: loop, KeptKey(.name(group)), isGroup: true, initial: members)
  }
}

extension Names {
  /// Calls `watch` for each change of a key from now on, in order, each once; returns the present
  /// target. Any thread.
  package func watch(_ key: DirectoryKey, _ watch: LoopWatch) -> Target? {
    section { $0.watch(key, watch) }
  }

  package func unwatch(_ key: DirectoryKey, _ watch: LoopWatch) {
    section { $0.unwatch(key, watch) }
  }

  package func watch(group: NameKey, _ watch: LoopWatch) -> [Target] {
    section { $0.watch(group: group, watch) }
  }

  package func unwatch(group: NameKey, _ watch: LoopWatch) {
    section { $0.unwatch(group: group, watch) }
  }
}
