/// Options of a world. Times in nanoseconds, sizes in bytes; values are drawn from ranges at
/// random.
package struct SimOptions: Sendable {
  /// The latency of the network.
  package var delay = 1_000...2_000_000
  /// How long a loop with work waits for a processor.
  package var turnDelay = 0...200_000
  /// The capacity of one direction of a stream: both sockets' buffers and the bytes on their way.
  package var streamBytes = 64...65_536
  /// Maximum number of bytes that arrive at once.
  package var fragmentBytes = 1...4_096
  /// Percentage of turns that report only a part of the ready sockets.
  package var partialPolls = 20
  /// Percentage of receives and sends that handle fewer bytes than possible.
  package var shortCalls = 20
  /// For each loop: the number of records and bytes that are passed at once, and the maximum of one
  /// receive.
  package var eventsMax = 4...64
  package var readBytes = 64...4_096
  package var readsPerArena = 2...8
  /// Slots are taken from this number of the table's chunks, so that chunks are allocated and
  /// freed.
  package var slotChunks = 3
  /// Whether closed sockets linger, as the C shim's do. Otherwise they are gone at once.
  package var lingers: Bool = false
  /// Whether the time that a turn spends passes for its own process only. Other processes then run
  /// meanwhile, so `SimWorld.now` is monotonic for each process, but not across processes.
  package var hasProcessClocks: Bool = false
  /// A seeded fault.
  package var fault = SimFault.none

  package init() {}

  /// A constant delay of one nanosecond, and no partial results: for tests of exact times.
  package static var exact: SimOptions {
    var options = SimOptions()
    options.delay = 1...1
    options.turnDelay = 0...0
    options.streamBytes = 65_536...65_536
    options.fragmentBytes = 65_536...65_536
    options.partialPolls = 0
    options.shortCalls = 0
    options.eventsMax = 64...64
    options.readBytes = 65_536...65_536
    options.readsPerArena = 4...4
    return options
  }
}

/// Wrong versions of the driver, which checkers must detect.
package enum SimFault: Sendable, CaseIterable {
  case none
  /// Some `progress` events are never reported.
  case dropProgress
  /// Bytes are reported after the end of the stream.
  case dataAfterEnd
  /// Part of what was received is reported twice.
  case duplicateBytes
  /// Part of what was to be queued is lost.
  case loseBytes
  /// The end of a stream is reported twice.
  case endTwice
  /// The arena is not replaced: new bytes overwrite those to which messages refer.
  case keepArena
}

/// A digest of everything that has happened (FNV-1a of words), to compare histories.
package struct SimDigest: Equatable, Sendable {
  package private(set) var value: UInt64 = 0xcbf2_9ce4_8422_2325

  mutating func mix(_ word: UInt64) {
    value = (value ^ word) &* 0x0000_0100_0000_01b3
    value ^= value &>> 29
  }
}
