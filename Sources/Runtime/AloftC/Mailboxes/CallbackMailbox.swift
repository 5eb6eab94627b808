import AloftEngine
import AloftQueue
import CAloft

/// Reads a mailbox's options, where 0 means the default.
func readMailboxOptions(
  _ source: UnsafePointer<aloft_mailbox_options>?
) throws(AloftError) -> MailboxOptions {
  let given = unsafe try read(source, or: aloft_mailbox_options())
  guard given.flags == 0 else { throw .flags(given.flags) }
  func value(_ given: UInt32) -> Int? { given == 0 ? nil : Int(given) }
  var options = MailboxOptions(capacity: value(given.capacity))
  options.overflow = try readOverflow(given.overflow)
  guard given.low_water == 0 || given.high_water != 0 else {
    throw AloftError(
      ALOFT_EINVAL, "low_water is \(given.low_water), without a high_water: set that, too")
  }
  options.highWater = value(given.high_water)
  options.lowWater = value(given.low_water)
  options.messagesPerTurn = given.messages_per_turn.or(options.messagesPerTurn)
  return options
}

/// What happens when a mailbox or queue is full.
func readOverflow(_ given: UInt32) throws(AloftError) -> MailboxOptions.Overflow {
  try given.choice(
    "overflow", [ALOFT_OVERFLOW_REFUSE: .refuse, ALOFT_OVERFLOW_DROP_OLDEST: .dropOldest])
}

/// Tells C callbacks what comes to a mailbox.
@safe
final class CallbackMailbox: MailboxHandler, @unchecked Sendable {
  // @unchecked: immutable.
  private let app: Callbacks<aloft_mailbox_callbacks>

  init(
    _ source: UnsafePointer<aloft_mailbox_callbacks>?, _ context: UnsafeMutableRawPointer?
  ) throws(AloftError) {
    app = unsafe try Callbacks(source, aloft_mailbox_callbacks(), context)
    super.init()
  }

  override func received(_ batch: inout MessageBatch) throws {
    let mailbox = handle(batch.mailbox)
    while let message = batch.next() {
      try check(unsafe app.functions.on_message?(mailbox, message.block.pointer, app.context))
    }
  }

  override func drained(_ mailbox: MailboxID) {
    unsafe app.functions.on_drained?(handle(mailbox), app.context)
  }

  override func pressed(_ mailbox: MailboxID, isHigh: Bool) {
    unsafe app.functions.on_pressure?(handle(mailbox), isHigh ? 1 : 0, app.context)
  }

  override func closed(_ mailbox: MailboxID, _ reason: MailboxCloseReason) {
    unsafe app.functions.on_close?(handle(mailbox), EndReason(reason).code, app.context)
  }

  @inline(__always)
  private func handle(_ id: MailboxID) -> aloft_mailbox { aloft_mailbox(id: id.rawValue) }
}
