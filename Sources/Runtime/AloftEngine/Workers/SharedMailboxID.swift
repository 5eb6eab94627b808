import AloftQueue
import Synchronization

/// The ID of a worker's mailbox, which the worker's loop writes and any thread may read.
struct SharedMailboxID: ~Copyable {
  private let word = Atomic<UInt64>(0)

  var id: MailboxID? {
    get {
      let word = word.load(ordering: .relaxed)
      return word == 0 ? nil : MailboxID(rawValue: word)
    }
    nonmutating set { word.store(newValue?.rawValue ?? 0, ordering: .relaxed) }
  }
}
