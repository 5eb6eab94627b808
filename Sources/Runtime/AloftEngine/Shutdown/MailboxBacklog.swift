// The loop's tables are no sequences.
// swift-format-ignore-file: ReplaceForEachWithForLoop

import AloftAtomics
import AloftQueue

/// The mailboxes of a loop that have messages, or whose receivers are at work on one.
final class MailboxBacklog {
  private unowned let loop: EventLoop
  /// Those of the last scan. A loop may have a million, so it isn't repeated while one is busy.
  private var busy: [MailboxID] = []

  init(_ loop: EventLoop) { self.loop = loop }

  func hasMessages() -> Bool {
    while let last: MailboxID = busy.last {
      if let state = unsafe loop.mailboxes.find(last), unsafe Self.isBusy(state) { return true }
      busy.removeLast()
    }
    unsafe loop.mailboxes.table.forEachSlot { slot, state in
      if unsafe Self.isBusy(state) { busy.append(unsafe loop.mailboxes.id(slot, state)) }
    }
    return !busy.isEmpty
  }

  private static func isBusy(_ state: UnsafeMutablePointer<MailboxState>) -> Bool {
    unsafe state.pointee.queue.load > 0
      || state.pointee.handler?._withUnsafeGuaranteedRef { $0.hasUnfinishedMessages } == true
  }
}

/// The mailboxes that were closed with `drain` and haven't ended. A handler may close further ones
/// meanwhile, which then belong to them.
final class ClosingMailboxes: AcceptedWork {
  private unowned let loop: EventLoop
  private var awaited: [MailboxID] = []

  init(_ loop: EventLoop) { self.loop = loop }

  func countUnfinished() -> Int {
    awaited.removeAll { unsafe loop.mailboxes.find($0) == nil }
    guard awaited.isEmpty else { return awaited.count }
    unsafe loop.mailboxes.table.forEachSlot { slot, state in
      guard unsafe state.pointee.flags.contains(.draining) else { return }
      awaited.append(unsafe loop.mailboxes.id(slot, state))
    }
    return awaited.count
  }
}
