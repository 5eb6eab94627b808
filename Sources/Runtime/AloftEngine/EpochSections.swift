import AloftAtomics
import AloftSystem

/// Lets any thread read memory that `Epochs` reclaims. A loop needs this only between iterations.
package enum EpochSections {
  /// Nothing that `body` finds is freed before it returns. That holds for the whole process, so
  /// `body` must not wait. A call costs a fence, or two stores on a loop, and calls may nest.
  package static func withEpoch<Result, Failure: Error>(
    _ body: () throws(Failure) -> Result
  ) throws(Failure) -> Result {
    let slot: Epochs.Slot = currentSlot
    Epochs.shared.pin(slot)
    defer { Epochs.shared.unpin(slot) }
    return try body()
  }

  private static var currentSlot: Epochs.Slot {
    if let loop = EventLoop.current { return loop.epochSlot }
    guard let word = unsafe pthread_getspecific(key) else { return claimSlot() }
    return Epochs.Slot(word: UInt(bitPattern: word))
  }

  /// A thread that gets no slot of its own tries again in each section.
  @inline(never)
  private static func claimSlot() -> Epochs.Slot {
    let slot: Epochs.Slot = Epochs.shared.claim()
    if slot != .shared { unsafe pthread_setspecific(key, UnsafeRawPointer(bitPattern: slot.word)) }
    return slot
  }

  /// The key's destructor returns a thread's slot when the thread ends.
  private static let key: pthread_key_t = {
    var key = pthread_key_t()
    let code: Int32 = unsafe pthread_key_create(&key) { word in
      guard let word = unsafe word else { return }
      Epochs.shared.giveBack(Epochs.Slot(word: UInt(bitPattern: word)))
    }
    precondition(code == 0, "no thread-specific key left")
    return key
  }()
}
