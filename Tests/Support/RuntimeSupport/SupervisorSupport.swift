import Aloft
import Foundation
import Synchronization
import TestSupport
import Testing

/// What happened, from any thread.
package final class Journal<Entry: Sendable>: @unchecked Sendable {
  // @unchecked: guarded by the lock.
  private let isHeld = Atomic<Bool>(false)
  private var entries: [Entry] = []

  package init() {}

  private func withLock<Value>(_ body: () -> Value) -> Value {
    while isHeld.exchange(true, ordering: .acquiring) {}
    defer { isHeld.store(false, ordering: .releasing) }
    return body()
  }

  package func add(_ entry: Entry) { withLock { entries.append(entry) } }
  package var all: [Entry] { withLock { entries } }
}

package struct Told: Error, Equatable {
  package var word: String

  package init(word: String) { self.word = word }
}

/// Writes down what it is told. `crash` makes it throw, `finish` end; `slow` takes 30 ms.
package final class Actor: WorkerHandler {
  package let name: String
  package let journal: Journal<String>
  package var handled = 0

  package init(_ name: String, _ journal: Journal<String>) {
    self.name = name
    self.journal = journal
  }

  package func started(_ worker: Worker) throws { journal.add("\(name) up") }

  package func received(_ worker: Worker, _ message: consuming Message) throws {
    let word = message.word
    handled += 1
    switch word {
    case "crash": throw Told(word: "crash")
    case "crash slowly":
      usleep(500)
      throw Told(word: "crash")
    case "finish": worker.finish()
    case "slow": usleep(30_000)
    default: journal.add("\(name) \(word) \(handled)")
    }
  }

  package func stopping(_ worker: Worker) { journal.add("\(name) down") }
}

extension Message {

  package var word: String { withUnsafeBytes { String(decoding: $0, as: UTF8.self) } }
}

extension Worker {
  @discardableResult
  package func tell(_ word: String) -> SendResult { send(word.utf8.span.bytes) }
}

extension ProcessWorker {
  @discardableResult
  package func tell(_ word: String) -> SendResult { send(word.utf8.span.bytes) }
}

/// Waits for what other threads bring about: 30 s at least.
package func until(
  _ what: String, _ location: SourceLocation = #_sourceLocation,
  _ condition: () async throws -> Bool
) async throws {
  for _ in 0..<30_000 {
    if try await condition() { return }
    try await Task.sleep(for: .milliseconds(1))
  }
  Issue.record("timed out: \(what)", sourceLocation: location)
  throw TimedOut(what)
}
