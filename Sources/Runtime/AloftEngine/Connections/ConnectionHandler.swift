/// What a connection's events are told to. One handler serves many connections, on many loops;
/// each call comes on the connection's own loop and must not block.
///
/// A class to inherit from and not a protocol, as `Aloft.ConnectionHandler` is, which one subclass
/// adapts: the loop's dispatch is then one indirect call. It is
/// open, and so public with all it mentions, because Swift has no access between the two; the
/// module is no product, so nobody outside the package meets it.
open class ConnectionHandler: @unchecked Sendable {
  // @unchecked: the stored properties don't change once it is in use; subclasses prove their own.
  public let settings: ConnectionSettings
  /// Has its connections encrypted. Set before the handler is anybody's; kept apart from
  /// `settings`, whose copies then count no reference.
  package final var security: ConnectionSecurity?
  /// Its listener and its connections are the runtime's own, such as links between nodes. Requests
  /// need them, so a shutdown ends them last. Set before the handler is anybody's.
  package final var isInternal: Bool = false
  /// Marks the connections that its listener accepts, so that they can be drained alone; 0 for no
  /// mark. Set before the handler is in use.
  package final var listenerTag: UInt16 = 0

  /// Up to so much queued output, a write needs no further check.
  final let uncheckedBytesMax: UInt32

  public init(settings: ConnectionSettings) {
    self.settings = settings
    uncheckedBytesMax =
      settings.holdsFramesBack ? min(settings.highWater, settings.queuedMax) : settings.queuedMax
  }

  /// Whether the program hears of `writable`, and so can repeat a write that was refused.
  open var hasWritable: Bool { false }
  /// Whether an orderly end at this moment would pass nothing unfinished off as complete. The
  /// runtime's own protocols mark their ends themselves.
  open var isOutputComplete: Bool { isInternal }

  /// Accepted, or connected.
  open func opened(_ id: ConnectionID) {}
  /// Bytes, or a whole frame: valid until the call returns.
  open func received(_ id: ConnectionID, _ bytes: UnsafeRawBufferPointer) {}
  /// Frames as they came, one behind the other, each with its length before it: for a handler whose
  /// settings ask for them so, and valid until the call returns.
  open func receivedFrames(_ id: ConnectionID, _ frames: UnsafeRawBufferPointer) {}
  /// With custom framing: the length of the frame with which the input begins, 0 if that takes more
  /// input to tell, or a negative number if it is no frame.
  open func frameLength(_ id: ConnectionID, _ input: UnsafeRawBufferPointer) -> Int {
    unsafe Framers.frameLength(of: input, by: settings.framer)
  }
  /// The peer will send no more.
  open func ended(_ id: ConnectionID) {}
  /// The peer has finished within a line or a frame. `ended` follows if the connection stays open.
  open func endedWithinMessage(_ id: ConnectionID) {
    EventLoop.owner(of: id)?.connections.reset(id, because: .unfinishedMessage)
  }
  /// The peer has reset it. What it had sent is still to be read, and then `closed` follows.
  open func broke(_ id: ConnectionID) {}
  /// There is room again after a `wouldBlock`.
  open func writable(_ id: ConnectionID) {}
  /// `draining` follows when the runtime is quiet. Returns whether the handler stops its peer's
  /// requests itself. Otherwise the connection isn't read until then.
  open func willDrain(_ id: ConnectionID) -> Bool { false }
  /// The runtime wants to end; finish what is under way and close.
  open func draining(_ id: ConnectionID) {}
  /// The last call for this connection.
  open func closed(_ id: ConnectionID, _ reason: CloseReason) {}
  /// A connection was turned away: a positive errno value, told once per episode. By default it is
  /// logged.
  open func refused(_ errno: Int32) {
    EventLoop.current?.limits.reportRefusal(AloftError(refusal: errno))
  }
}
