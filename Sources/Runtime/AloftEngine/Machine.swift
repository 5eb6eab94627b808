import AloftSystem

/// A driver that replaces the clocks and the randomness of its loop's machine, too.
package protocol SimulatedMachine: AnyObject {
  /// As ``Machine/now()``. Two readings may differ, also within one callback.
  func bootTime() -> UInt64
  /// As ``Machine/timeOfDayMs()``.
  func timeOfDayMs() -> UInt64
  /// A word from the simulation's seed.
  func randomWord() -> UInt64
}

/// The clocks and the randomness that a loop's nodes and clients use: the system's, or those of a
/// simulation.
package struct Machine: @unchecked Sendable {
  // @unchecked: a simulation has one thread, and the system's calls work on any.
  private let simulated: (any SimulatedMachine)?

  /// The most that `getentropy` returns at once.
  private static let entropyWordsMax: Int = 32

  init(_ driver: any Driver) { simulated = driver as? any SimulatedMachine }

  /// A simulation has no other threads.
  package var isSimulated: Bool { simulated != nil }

  /// Monotonic nanoseconds; not the turn's time, which would be old after a long turn. The clock
  /// continues while the machine is suspended, so leases that ended meanwhile are over.
  @inline(__always)
  package func now() -> UInt64 { simulated?.bootTime() ?? BootClock.now() }

  /// Milliseconds since 1970.
  package func timeOfDayMs() -> UInt64 { simulated?.timeOfDayMs() ?? TimeOfDay.milliseconds }

  /// A word that nobody can guess.
  package func randomWord() -> UInt64 { simulated?.randomWord() ?? .random(in: 0...UInt64.max) }

  /// As many of those as one system call returns.
  package func randomWords() -> [UInt64] {
    if let simulated { return (0..<Self.entropyWordsMax).map { _ in simulated.randomWord() } }
    var words: [UInt64] = Array(repeating: 0, count: Self.entropyWordsMax)
    let status: Int32 = unsafe words.withUnsafeMutableBytes {
      unsafe getentropy($0.baseAddress!, $0.count)
    }
    precondition(status == 0, "the system has no randomness")
    return words
  }
}
