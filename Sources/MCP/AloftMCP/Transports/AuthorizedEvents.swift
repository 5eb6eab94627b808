internal import Synchronization

/// The events of a stream without an end, for as long as its client's token is admitted.
///
/// Only the program knows when a token expires or is revoked, so its check is repeated before
/// events are sent. A quiet stream looks for events at each sign of life, which repeats the check,
/// too.
struct AuthorizedEvents<Source: EventSource>: EventSource {
  private var source: Source
  private let admission: StreamAdmission
  /// The source may have events that wait for a check.
  private var isWaiting: Bool = false

  init(_ source: Source, while isAdmitted: @escaping @Sendable () async -> Bool) {
    self.source = source
    admission = StreamAdmission(isAdmitted)
  }

  func begin(_ wake: @escaping @Sendable () -> Void) {
    admission.begin(wake)
    source.begin(wake)
  }

  mutating func next() -> [UInt8]? {
    isWaiting = !admission.holds()
    return isWaiting ? nil : source.next()
  }

  var isOver: Bool { isWaiting ? admission.isRefused : source.isOver }

  func drain() -> Bool { source.drain() }

  func end() {
    admission.end()
    source.end()
  }
}

/// The latest check of a stream's token.
private final class StreamAdmission: Sendable {
  private enum Phase {
    case admitted(until: ContinuousClock.Instant)
    case checking(Task<Void, Never>)
    case refused
  }

  private struct State {
    var phase: Phase = .admitted(until: .now + StreamAdmission.validity)
    var wake: (@Sendable () -> Void)?
  }

  /// Events may follow a token's end for this long, and a busy stream costs one check in this time.
  private static let validity: Duration = .seconds(1)

  private let isAdmitted: @Sendable () async -> Bool
  private let state: Mutex<State> = Mutex(State())

  init(_ isAdmitted: @escaping @Sendable () async -> Bool) { self.isAdmitted = isAdmitted }

  /// Has `wake` called after each check.
  func begin(_ wake: @escaping @Sendable () -> Void) { state.withLock { $0.wake = wake } }

  var isRefused: Bool { state.withLock { if case .refused = $0.phase { true } else { false } } }

  /// Whether a recent check has admitted the token. Otherwise one is under way, or has refused it.
  func holds() -> Bool {
    state.withLock { state in
      guard case .admitted(let end) = state.phase else { return false }
      if .now < end { return true }
      state.phase = .checking(Task.detached { self.finish(await self.isAdmitted()) })
      return false
    }
  }

  private func finish(_ isAdmitted: Bool) {
    let wake: (@Sendable () -> Void)? = state.withLock { state in
      guard case .checking = state.phase else { return nil }
      state.phase = isAdmitted ? .admitted(until: .now + Self.validity) : .refused
      return state.wake
    }
    wake?()
  }

  func end() {
    let last: State = state.withLock { state in
      defer { state = State(phase: .refused) }
      return state
    }
    if case .checking(let check) = last.phase { check.cancel() }
  }
}
