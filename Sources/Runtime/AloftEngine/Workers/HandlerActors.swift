/// The actors that are handlers of a loop's workers. Unlike other default actors they belong to
/// that loop, for as long as they exist: a cancelled one may outlive its worker.
package final class HandlerActors {
  private struct Entry {
    weak var handler: AnyObject?
  }

  private var entries: [UInt: Entry] = [:]
  /// At this count, the entries of actors that are gone are removed.
  private var countMax: Int = 16

  /// Does nothing for a handler that is no actor.
  package func insert(_ handler: AnyObject) {
    guard handler is any Actor else { return }
    if entries.count >= countMax {
      entries = entries.filter { $1.handler != nil }
      countMax = 2 * entries.count + 16
    }
    entries[UInt(bitPattern: ObjectIdentifier(handler))] = Entry(handler: handler)
  }

  @inline(never)
  func contains(_ address: UInt) -> Bool { entries[address]?.handler != nil }
}
