import AloftAtomics
package import AloftQueue

/// Checks the gates of mailboxes. Any thread may use these functions, with any ID.
package enum MailboxAdmission {
  /// The gate of an open mailbox of this process, with its present word.
  @inline(__always)
  static func openGate(_ id: MailboxID) -> (gate: MailboxGate, word: MailboxGateWord)? {
    guard id.generation & 1 != 0, let gate: MailboxGate = MailboxGates.place(id)?.gate
    else { return nil }
    let word: MailboxGateWord = gate.load()
    return word.isOpen(id.generation) ? (gate, word) : nil
  }

  /// Decides whether a mailbox accepts a message from another thread. If the mailbox is bounded,
  /// `takeCredit` has to get one of its credits, from the gate or from the sender's cache.
  @inline(__always)
  static func admit(_ id: MailboxID, takeCredit: (MailboxGate) -> SendResult) -> SendResult {
    guard let (gate, word) = openGate(id) else { return .closed }
    return word.isBounded ? takeCredit(gate) : .accepted
  }

  /// Admits a message of a sender that caches no credits.
  @inline(__always)
  static func admit(_ id: MailboxID) -> SendResult {
    admit(id) { $0.takeCredits(of: id, wanted: 1) { _ in } }
  }

  /// Returns the credit of an admitted message that won't be sent.
  package static func returnCredit(_ id: MailboxID) {
    guard let (gate, word) = openGate(id), word.isBounded else { return }
    gate.giveBack(generation: id.generation, credits: 1)
  }

  /// Whether a mailbox of this process accepts messages.
  package static func isOpen(_ id: MailboxID) -> Bool { id.node == 0 && openGate(id) != nil }

  /// Like `isOpen`. For a mailbox on another node, this checks the way to that node.
  package static func isReachable(_ id: MailboxID) -> Bool { isOpen(id.firstHop) }

  /// Asks the mailbox's loop to call its hooks once at the mailbox's end. Returns false if the gate
  /// is already closed, in which case they may not be called.
  package static func watch(_ id: MailboxID) -> Bool {
    id.node == 0 && openGate(id)?.gate.watch(generation: id.generation) == true
  }
}

extension MailboxGate {
  /// Takes a credit for one message. Up to `wanted` are taken, and `keep` gets the spare ones.
  @inline(__always)
  func takeCredits(of id: MailboxID, wanted: UInt32, keep: (UInt32) -> Void) -> SendResult {
    switch reserve(generation: id.generation, wanted: wanted) {
    case .closed: return .closed
    case .full: return .full
    case .credits(let count):
      if count > 1 { keep(count - 1) }
      return .accepted
    }
  }
}
