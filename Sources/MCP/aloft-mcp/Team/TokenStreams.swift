import Synchronization

/// The open streams of notifications whose tokens have to be checked again, on any thread.
final class TokenStreams: Sendable {
  private struct Reference {
    weak var stream: TokenStream?
  }

  private let streams = Mutex<[ObjectIdentifier: Reference]>([:])
  private let isChecking = Atomic<Bool>(false)

  func add(_ stream: TokenStream) {
    streams.withLock { $0[ObjectIdentifier(stream)] = Reference(stream: stream) }
  }

  func remove(_ id: ObjectIdentifier) { streams.withLock { $0[id] = nil } }

  /// Ends each stream whose token is no longer valid.
  func check() async {
    for reference in streams.withLock({ Array($0.values) }) { await reference.stream?.check() }
  }

  /// The same in the background, unless that is under way.
  func checkSoon() {
    guard !streams.withLock({ $0.isEmpty }), !isChecking.exchange(true, ordering: .acquiring) else {
      return
    }
    Task {
      await check()
      isChecking.store(false, ordering: .releasing)
    }
  }
}
