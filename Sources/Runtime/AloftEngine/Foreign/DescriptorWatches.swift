import AloftAtomics
import AloftSystem
import Synchronization

/// What a descriptor is ready for. After an error or a hang-up it is ready for everything, and the
/// next read or write says what has happened.
public struct DescriptorEvents: OptionSet, Hashable, Sendable {
  /// The same bits as `ALOFT_READABLE` and `ALOFT_WRITABLE`.
  public let rawValue: UInt8

  /// The events with these bits.
  public init(rawValue: UInt8) { self.rawValue = rawValue }

  /// A read wouldn't block.
  public static var readable: DescriptorEvents { DescriptorEvents(rawValue: 1) }
  /// A write wouldn't block, or an attempt to connect has ended.
  public static var writable: DescriptorEvents { DescriptorEvents(rawValue: 2) }
}

/// What a driver that can watch descriptors offers beside `Driver`. On the loop's thread.
package protocol WatchDriver: Driver {
  /// Asks for one `ready` event with this serial number. Returns 0 or a negative errno value:
  /// with `isNew`, `-EEXIST` if the same file has been armed under this number and not removed.
  func arm(descriptor: Int32, for events: DescriptorEvents, serial: UInt32, isNew: Bool) -> Int32
  func disarm(descriptor: Int32)
  /// What the descriptor is ready for at this moment; nothing if it isn't open.
  func readiness(of descriptor: Int32) -> DescriptorEvents
}

/// One loop's watches of descriptors that the program owns. Used on the loop's thread only.
///
/// A library may close a descriptor before its watch hears of that, and another one may then get
/// the same number. So a number belongs to the watch that armed it last, and only that disarms it.
package final class DescriptorWatches {
  /// Names a watch: its loop's number, and a count that no other watch of the process has.
  package struct ID: Hashable, Sendable {
    package let rawValue: UInt64

    package init(rawValue: UInt64) { self.rawValue = rawValue }

    package var loop: Int { Int(rawValue >> 56) }
  }

  private final class Watch {
    let id: ID
    let body: (ID, DescriptorEvents) -> Void
    var descriptor: Int32 = -1
    var events: DescriptorEvents = []
    /// Changes whenever it is armed, so that it gets no event of an earlier descriptor.
    var serial: UInt32 = 0
    /// Its entry has given its one event. That may stay in the driver's set, where the next watch
    /// of the descriptor arms it with one system call.
    var hasFired: Bool = false

    init(_ id: ID, _ body: @escaping (ID, DescriptorEvents) -> Void) {
      self.id = id
      self.body = body
    }
  }

  private static let started = Atomic<UInt64>(0)

  private unowned let loop: EventLoop
  private var watches: [ID: Watch] = [:]
  private var owners: [Int32: Watch] = [:]
  private var lastSerial: UInt32 = 0
  private let driver: (any WatchDriver)?

  init(_ loop: EventLoop) {
    self.loop = loop
    driver = loop.driver as? any WatchDriver
  }

  /// Calls `body` in each turn in which the descriptor is ready.
  package func start(
    _ descriptor: Int32, for events: DescriptorEvents,
    _ body: @escaping (ID, DescriptorEvents) -> Void
  ) throws(AloftError) -> ID {
    let count: UInt64 = Self.started.add(1, ordering: .relaxed).newValue
    let watch = Watch(ID(rawValue: UInt64(loop.number) << 56 | count), body)
    try arm(watch, descriptor, events)
    watches[watch.id] = watch
    return watch.id
  }

  /// False if there is no such watch.
  package func update(
    _ id: ID, to descriptor: Int32, for events: DescriptorEvents
  ) throws(AloftError) -> Bool {
    guard let watch: Watch = watches[id] else { return false }
    try arm(watch, descriptor, events)
    return true
  }

  /// False if there is no such watch.
  @discardableResult
  package func cancel(_ id: ID) -> Bool {
    guard let watch: Watch = watches.removeValue(forKey: id) else { return false }
    disarm(watch)
    return true
  }

  func ready(_ event: Event) {
    let descriptor = Int32(bitPattern: event.slot)
    guard let watch: Watch = owners[descriptor], let driver else { return }
    // An event from before the watch was armed again may be another file's. Dropping it would
    // starve a watch that is updated in each turn, so the system is asked.
    let serial: UInt32 = watch.serial
    let events: DescriptorEvents = watch.events.intersection(
      serial == event.length
        ? DescriptorEvents(rawValue: event.flags) : driver.readiness(of: descriptor))
    if events.isEmpty, serial != event.length { return }
    if serial == event.length { watch.hasFired = true }
    loop.activity.during(LoopCall(.descriptor, UInt64(event.slot))) { watch.body(watch.id, events) }
    guard owners[descriptor] === watch, watch.serial == serial else { return }
    // This fails for a descriptor that the call has closed, whose watch then rests.
    try? arm(watch, descriptor, watch.events)
  }

  /// What the bodies hold may hold the loop, and may cancel watches when it is released.
  func loopEnded() {
    for id in Array(watches.keys) { cancel(id) }
  }

  private func arm(
    _ watch: Watch, _ descriptor: Int32, _ events: DescriptorEvents
  ) throws(AloftError) {
    loop.preconditionOnLoop()
    guard loop.isRunning else { throw .runtimeClosed }
    try AloftError.check(events.rawValue, 0...3, "events")
    if events.isEmpty { return disarm(watch) }
    lastSerial &+= 1
    let isAnothers: Bool = owners[descriptor].map { $0 !== watch } ?? false
    let status: Int32 =
      driver?.arm(descriptor: descriptor, for: events, serial: lastSerial, isNew: isAnothers)
      ?? -ENOTSUP
    guard status == 0 else { throw Self.error(-status, watching: descriptor) }
    if descriptor != watch.descriptor { disarm(watch) }
    watch.descriptor = descriptor
    watch.events = events
    watch.serial = lastSerial
    watch.hasFired = false
    owners[descriptor] = watch
    loop.noteWork()
  }

  private func disarm(_ watch: Watch) {
    guard owners[watch.descriptor] === watch else { return }
    owners[watch.descriptor] = nil
    if loop.isRunning, !watch.hasFired { driver?.disarm(descriptor: watch.descriptor) }
  }

  private static func error(_ errno: Int32, watching descriptor: Int32) -> AloftError {
    let problem: String =
      switch errno {
      case EEXIST: "this event loop watches it already: update that watch instead"
      case EPERM: "a file or a directory is always ready: read it in blocking work instead"
      default: describeErrno(errno)
      }
    return AloftError(.system, errno: errno, "watch descriptor \(descriptor): \(problem)")
  }
}
