package import AloftSession

/// Gives a session a new ID: it creates a copy, and then closes the original unless that has
/// changed meanwhile. Of several callers only one succeeds, and nobody learns the IDs of the
/// others' copies. Used on the event loop of both accesses.
package struct SessionRegeneration<ID: Hashable & Sendable> {
  /// Gets the new ID with `done`.
  package typealias Answer = (SessionOutcome, ID?) -> Void

  /// A write in between makes it begin again, so many times at most.
  private static var attemptsMax: Int { 8 }

  private let id: ID
  private let old: any SessionAccess<ID>
  private let new: any SessionAccess<ID>
  private let milliseconds: UInt32

  /// - Parameters:
  ///   - old: access as the session's principal.
  ///   - new: access as the principal that the copy is to belong to.
  package init(
    of id: ID, from old: any SessionAccess<ID>, to new: any SessionAccess<ID>, milliseconds: UInt32
  ) {
    (self.id, self.old, self.new, self.milliseconds) = (id, old, new, milliseconds)
  }

  /// Carries it out. `answer` is called once.
  package func run(attempt: Int = 1, _ answer: @escaping Answer) {
    old.read(id, .describe, milliseconds: milliseconds) { outcome, view in
      guard let found = view.flatMap(SessionDescription.init) else {
        return answer(outcome.isDone ? SessionOutcome(.uncertain) : outcome, nil)
      }
      let isLocal: Bool = found.options.durability == .local
      new.newID(name: nil, isLocal: isLocal, milliseconds: milliseconds) { outcome, copy in
        guard let copy else { return answer(outcome, nil) }
        replace(found, by: copy, attempt: attempt, answer)
      }
    }
  }

  private func replace(
    _ found: SessionDescription, by copy: ID, attempt: Int, _ answer: @escaping Answer
  ) {
    let create: SessionOperation = .create(found.options, name: [], state: found.state)
    new.write(copy, create, expected: nil, key: 0, milliseconds: milliseconds) { created in
      guard created.isDone else {
        if created.code == .uncertain { discard(copy) {} }
        return answer(created, nil)
      }
      old.write(id, .close, expected: found.version, key: 0, milliseconds: milliseconds) { closed in
        if closed.isDone { return answer(created, copy) }
        discard(copy) {
          guard closed.code == .conflict, attempt < Self.attemptsMax else {
            return answer(closed, nil)
          }
          run(attempt: attempt + 1, answer)
        }
      }
    }
  }

  /// If this fails, the copy stays until its time-outs end it.
  private func discard(_ copy: ID, then: @escaping () -> Void) {
    new.write(copy, .close, expected: nil, key: 0, milliseconds: milliseconds) { _ in then() }
  }
}
