public import AloftEngine
public import AloftQueue

/// A connection: a value of eight bytes that may be copied and kept.
///
/// It identifies a connection and doesn't keep it alive. Once the connection has ended, calls have
/// no effect and report that. A handle is never reused for another connection.
///
/// **Threads**: any thread or task may write, close, reset, finish writing, and pause or resume
/// reading. Off the connection's loop such a call is posted, and a later call of the same thread or
/// task never overtakes it. `whenRoom`, `remoteAddress` and `tls` work on any thread, too. The
/// other calls need the connection's state, and trap with a message off its loop. Make them within
/// `EventLoop.execute`.
/// **Blocking**: no call blocks.
public struct Connection: Hashable, Sendable {
  let id: ConnectionID

  @inline(__always)
  package init(_ id: ConnectionID) { self.id = id }

  /// One that was never open.
  package static let closed: Connection = Connection(ConnectionID(rawValue: .max))

  /// The 64 bits of the handle: node 8, loop 8, slot 20, generation 28.
  public var rawValue: UInt64 { id.rawValue }

  /// What came of a write.
  public typealias WriteResult = AloftEngine.WriteResult

  /// Writes all of `bytes` or nothing. The bytes are copied, unless they are part of those just
  /// received, so the caller may reuse them at once. All writes of one turn are sent with one
  /// system call.
  ///
  /// With a full queue the result is `wouldBlock` if the handler has `writable`, or the connection
  /// has `skipsWhenFull`. Otherwise the connection is reset, so the result may be ignored.
  ///
  /// Off the connection's loop the bytes are copied and posted, and `accepted` means that the loop
  /// will get them. If the queue is full then, the connection is reset even if the handler has
  /// `writable`, because nobody can retry the write. A sender of much output waits with `whenRoom`.
  @discardableResult
  public func write(_ bytes: RawSpan) -> WriteResult {
    unsafe bytes.withUnsafeBytes { buffer in
      unsafe ConnectionWriter.write(id, buffer)
    }
  }

  /// The same for a caller that sees to `wouldBlock`, whatever the handler is.
  package func offer(_ bytes: RawSpan) -> WriteResult {
    unsafe bytes.withUnsafeBytes { buffer in
      unsafe loop?._withUnsafeGuaranteedRef { unsafe $0.writer.write(id, buffer) } ?? .closed
    }
  }

  /// Offers several parts, which are accepted together or not at all.
  package func offer(_ head: RawSpan, _ body: RawSpan, end: StaticString = "") -> WriteResult {
    let end = unsafe UnsafeRawBufferPointer(start: end.utf8Start, count: end.utf8CodeUnitCount)
    return unsafe head.withUnsafeBytes { head in
      unsafe body.withUnsafeBytes { body in
        unsafe loop?._withUnsafeGuaranteedRef {
          unsafe $0.writer.write(id, head: head, body: body, end: end)
        } ?? .closed
      }
    }
  }

  /// The result of a `write` that has to wait behind output which the caller keeps.
  package func refuseWrite() -> WriteResult {
    unsafe loop?._withUnsafeGuaranteedRef { $0.rejectedWrites.reject(writeTo: id) } ?? .closed
  }

  /// Whether its output is above the high-water mark. If so, `writable` follows.
  package func pauseIfBehind() -> Bool {
    unsafe loop?._withUnsafeGuaranteedRef { $0.reader.pauseIfBehind(id) } ?? false
  }

  /// Writes an array of bytes.
  @discardableResult
  public func write(_ bytes: [UInt8]) -> WriteResult { unsafe write(bytes.span.bytes) }

  /// Writes a text, as UTF-8.
  @discardableResult
  public func write(_ text: String) -> WriteResult { unsafe write(text.utf8.span.bytes) }

  /// Writes a frame: four bytes of length, big-endian, and the payload; all or nothing.
  @discardableResult
  public func writeFrame(_ payload: RawSpan) -> WriteResult {
    unsafe payload.withUnsafeBytes { buffer in
      unsafe ConnectionWriter.writeFrame(id, buffer)
    }
  }

  /// Writes `message` on the connection's loop, after everything that the calling thread has posted
  /// before. May be called on any thread.
  ///
  /// - Parameter done: called once, on the loop, with the result for an accepted message. Without
  ///   it, a connection whose queue has no room for the message is reset, because its peer would
  ///   otherwise miss this message and get later ones.
  /// - Returns: `busy` when the loop's inbox is full and 64 MiB wait behind it, which without
  ///   `done` resets the connection, too; `closed`. To wait for room, pass a time limit or use
  ///   ``whenRoom(within:_:)``.
  @discardableResult
  public func post(
    _ message: consuming Message, _ done: (@Sendable (WriteResult) -> Void)? = nil
  ) -> SendResult {
    let block = message.take()
    let result = PostedCall.send(.post(block), to: id, done: done)
    if result != .accepted { MessageBlock.release(block) }
    return result
  }

  /// Posts a copy of `bytes`.
  @discardableResult
  public func post(
    _ bytes: [UInt8], _ done: (@Sendable (WriteResult) -> Void)? = nil
  ) -> SendResult { post(Message(copying: bytes), done) }

  /// Posts a text, as UTF-8.
  @discardableResult
  public func post(
    _ text: String, _ done: (@Sendable (WriteResult) -> Void)? = nil
  ) -> SendResult { post(Message(copying: text), done) }

  /// Sends queued output, then closes. What the peer sends meanwhile is read and dropped, until it
  /// has received everything and been silent for two seconds (30 s at most), so that no reset
  /// discards what it hasn't read yet.
  public func close() { ConnectionControl.close.send(to: id) }

  /// Closes at once with a reset; queued output is lost. A Unix-domain socket has no reset: its
  /// peer sees an end, or `ECONNRESET` if bytes that it sent weren't read.
  public func reset() { ConnectionControl.reset.send(to: id) }

  /// Half-closes: sends queued output, then the end. What the peer sends is still received.
  public func finishWriting() { ConnectionControl.finishWriting.send(to: id) }

  /// Stops receiving: TCP's own window then slows the peer down. A peer's reset is reported at
  /// once, unless bytes had arrived before it: those can still be received, and the reset is
  /// reported after them.
  public func pauseReading() { ConnectionControl.pauseReading.send(to: id) }

  /// Receives again, beginning with the bytes that have arrived meanwhile.
  public func resumeReading() { ConnectionControl.resumeReading.send(to: id) }

  /// Replaces the handler, from the connection's next event on. Framing, limits and time-outs stay
  /// the same.
  public func setHandler(_ handler: some ConnectionHandler) {
    unsafe loop?._withUnsafeGuaranteedRef {
      guard let settings = $0.connections.settings(of: id) else { return }
      $0.connections.setHandler(id, HandlerAdapter(handler, settings: settings))
    }
  }

  /// Replaces the handler, and also framing, limits and time-outs, which start again. Encryption
  /// stays as it is.
  public func setHandler(_ handler: some ConnectionHandler, options: ConnectionOptions)
    throws(AloftError)
  {
    let adapter = HandlerAdapter(handler, settings: try options.validated())
    unsafe loop?._withUnsafeGuaranteedRef { $0.connections.setHandler(id, adapter) }
  }

  /// A word of the application's, stored with the connection; 0 at first.
  public var context: UInt {
    get { unsafe loop?._withUnsafeGuaranteedRef { $0.connections.context(id) } ?? 0 }
    nonmutating set {
      unsafe loop?._withUnsafeGuaranteedRef { $0.connections.setContext(id, newValue) }
    }
  }

  /// Whether it is open in both directions, as far as this side knows.
  public var isOpen: Bool {
    unsafe loop?._withUnsafeGuaranteedRef { $0.connections.isOpen(id) } ?? false
  }

  /// Bytes that were accepted for writing and not yet taken by the system.
  public var queuedBytes: Int {
    unsafe loop?._withUnsafeGuaranteedRef { $0.writer.queuedBytes(id) } ?? 0
  }

  /// Whether the peer's silence means nothing at present: reading is paused, input waits to be
  /// read, or the peer has yet to take what was sent. A keep-alive should wait on while it is true.
  public var isHeldUp: Bool {
    unsafe loop?._withUnsafeGuaranteedRef { $0.timeouts.isHeldUp(id) } ?? false
  }

  /// Has all later writes answer `closed`, whoever makes them.
  package func seal() { unsafe loop?._withUnsafeGuaranteedRef { $0.writer.seal(id) } }

  /// Lets the loop reset it first when `connectionsMax` is reached.
  package func mayGiveWay() {
    unsafe loop?._withUnsafeGuaranteedRef { $0.eviction.addCandidate(id) }
  }

  /// This side's address; nil once the connection has ended.
  public var localAddress: SocketAddress? {
    unsafe loop?._withUnsafeGuaranteedRef { $0.connections.address(of: id, peer: false) }
  }

  /// The peer's address; nil once the connection has ended. On other threads than its loop's it is
  /// known only for a connection that has a ``ConnectionPeer``, as that of an `HTTPRequest` has.
  /// With `keepsPeerAddress` it is still known within the handler's `closed`.
  public var remoteAddress: SocketAddress? {
    guard case .here(let loop) = LoopTable.whereabouts(of: id) else {
      return ConnectionPeer.find(self)?.address
    }
    return loop.connections.address(of: id, peer: true)
  }

  /// Unretained: on the loop's own thread it can't go away during a call.
  @inline(__always)
  private var loop: Unmanaged<AloftEngine.EventLoop>? {
    unsafe AloftEngine.EventLoop.unretainedOwner(of: id)
  }
}
