/// What drives one event loop: sockets and time, real in AloftUV, simulated in AloftSim.
///
/// The driver owns the thread of control. Before it sleeps it asks `EventLoop.prepareToSleep()`;
/// with what happened it calls `EventLoop.turn`. All of this is called on the loop's own thread,
/// but for `wake()` and `now()`. Statuses are 0 or negative errno values.
package protocol Driver: AnyObject {
  /// The memory that events' data lies in: a write of bytes from there needs no copy.
  var arena: UnsafeRawBufferPointer { get }
  /// At the end of a turn, or before the first: events' data lies in `memory` from now on, which
  /// has the arena's size and stays the caller's. What lies in the arena before it stays as it is.
  func exchangeArena(for memory: UnsafeMutableRawPointer)
  /// Monotonic nanoseconds.
  func now() -> UInt64
  /// Carries the operations out in order; returns how many have left a result that is not 0.
  func submit(_ operations: UnsafeMutablePointer<Operation>, count: Int) -> Int
  func connect(to address: SocketAddress, from local: SocketAddress?) -> DriverResult<UInt32>
  /// Takes over a connected stream socket; on a failure the caller still owns the descriptor.
  func adopt(descriptor: Int32) -> DriverResult<UInt32>
  /// Listens; answers the address that was really bound. See `ListenRequest`.
  func listen(_ request: ListenRequest) -> DriverResult<SocketAddress>
  func resumeListener(_ index: UInt16)
  /// Has a listener refuse new connections, as far as its kind can, and go on accepting those in
  /// its queue. Returns how many those are. It may be called repeatedly; closing must follow.
  func quiesceListener(_ index: UInt16) -> Int
  func closeListener(_ index: UInt16)
  func name(of slot: UInt32, peer: Bool) -> SocketAddress?
  /// Sets an option of a connection's socket, if its kind of socket has that.
  func setOption(_ option: SocketOption, of slot: UInt32)
  /// Has the system probe a silent TCP peer, three times at this interval; 0 for never.
  func setKeepAlive(seconds: UInt16, of slot: UInt32)
  /// Milliseconds since the peer last took something of what the system has for it; nil where the
  /// system has nothing to say of that.
  func sinceTaken(by slot: UInt32) -> UInt32?
  /// Bytes that the system has taken for the peer and not yet sent; 0 where it doesn't say.
  /// To a Unix-domain peer, output is sent when that reads it.
  func unsentBytes(of slot: UInt32) -> Int
  /// Another descriptor of a connection's socket, which every thread can use; nil if there is none.
  func duplicateSocket(of slot: UInt32) -> Int32?
  /// Whether bytes of the peer's wait in the system to be read.
  func hasUnreadInput(_ slot: UInt32) -> Bool
  /// On a thread that the loop's has started: names it, and frees it of the loop's pinning.
  func adoptHelperThread(named name: String)
  /// A shutdown begins: closed sockets linger for as long as their peers go on taking their output,
  /// however many they are.
  func keepLingering()
  /// Whether the peer of a closed socket with a `trailer` lacks output, or may still be reading it.
  func isLingering() -> Bool
  /// How many of those peers lack output, including those given up since `keepLingering`.
  /// - Parameter slots: the last connections that were closed in these are left out.
  func countUndelivered(except slots: Set<UInt32>) -> Int
  /// Gives the slot of a connection that has ended in this turn to no other until `release`. It
  /// doesn't count as an open connection meanwhile. False if it is free already.
  func hold(_ slot: UInt32) -> Bool
  func release(_ slot: UInt32)
  /// Closes a descriptor that was handed over and found no taker, with a reset.
  func discard(descriptor: Int32)
  /// On the loop's thread, between two turns: something waits for the next one, which is to come
  /// without a sleep. False when what is to be written had better not wait for it.
  func expectTurn() -> Bool
  /// Whether a host runs the loop, and its own callbacks between two turns. Any thread may ask.
  var isAttached: Bool { get }
  /// Any thread: has the loop take a turn soon.
  func wake()
  /// Ends the driver's run at the end of this turn.
  func stop()
  /// Whether `passBarrier` may be relied on from now on.
  func offersBarrier() -> Bool
  /// A sequential fence on this thread and on all others of the process, which it interrupts.
  func passBarrier()
  /// Zeroed memory in whole pages, which freeing gives back to the system.
  func allocatePages(bytes: Int) -> UnsafeMutableRawPointer?
  func freePages(_ pages: UnsafeMutableRawPointer, bytes: Int)
}

package enum DriverResult<Value> {
  case success(Value)
  /// A negative errno value; `-ENOSPC`, which no socket call answers, for a full table.
  case failure(Int32)
  /// The address is none, before the system was asked; a negative errno value.
  case invalidAddress(Int32)
}

package struct ListenRequest: Sendable {
  package var index: UInt16
  package var address: SocketAddress
  package var backlog: Int32
  /// The first loop to listen has the port to itself before its siblings join.
  package var first: Bool
  /// Report accepted descriptors instead of adopting them.
  package var handOver: Bool
  /// A socket that listens already, and was handed to this process; the address says nothing then.
  package var inherited: Int32?
  /// For the connections that it accepts: see `Driver.setKeepAlive`.
  package var keepAliveSeconds: UInt16 = 0
  /// When the process dies, it is closed with the loop's urgent connections, before all others.
  package var isUrgent: Bool = false

  package init(
    index: UInt16, address: SocketAddress, backlog: Int32, first: Bool, handOver: Bool
  ) {
    self.index = index
    self.address = address
    self.backlog = backlog
    self.first = first
    self.handOver = handOver
  }
}

extension Driver {
  /// For sockets that have no options.
  package func setOption(_ option: SocketOption, of slot: UInt32) {}

  /// For sockets without probes.
  package func setKeepAlive(seconds: UInt16, of slot: UInt32) {}

  /// For sockets that send at once whatever they take.
  package func unsentBytes(of slot: UInt32) -> Int { 0 }

  /// For sockets without a descriptor.
  package func duplicateSocket(of slot: UInt32) -> Int32? { nil }

  /// For loops without a thread of their own.
  package func adoptHelperThread(named name: String) {}

  /// For listeners that have no queue.
  package func quiesceListener(_ index: UInt16) -> Int { 0 }

  package var isAttached: Bool { false }

  /// For those who call nobody between turns.
  package func expectTurn() -> Bool { true }
}
