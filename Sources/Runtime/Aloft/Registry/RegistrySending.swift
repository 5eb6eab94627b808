internal import AloftAtomics
public import AloftEngine
public import AloftQueue
internal import AloftRegistry

extension Registry {
  /// What came of sending by name.
  public typealias SendResult = RouteResult

  /// Sends a message to the present owner of a name. One that isn't accepted is released.
  ///
  /// A mailbox gets it as with `Mailbox.send`. To a connection its bytes are written: at once on
  /// the connection's own event loop. On other threads that loop is asked to write them: `accepted`
  /// means only that the request was sent. If the loop's inbox is full, the request waits in the
  /// loop's backlog of 64 MiB. If that or the connection's queue has no room, the connection is
  /// reset, unless it has `skipsWhenFull`. To prevent that, look the name up and wait with
  /// ``Connection/whenRoom(within:_:)`` before each burst. After a mailbox's `full` or `busy`, wait
  /// with ``Mailbox/whenRoom(within:_:)``.
  ///
  /// Any thread; never blocks. O(1): a look-up and a send. For a mailbox nothing is allocated
  /// besides the message, and no reference is counted.
  @discardableResult
  @inline(__always)
  public func send(
    _ message: consuming Message, to name: String, priority: MessagePriority = .normal
  ) -> SendResult {
    let block = message.take()
    return unsafe name.utf8.span.withUnsafeBytes {
      unsafe send(Message(adopting: block), to: $0, priority)
    }
  }

  /// Sends to a name that is a literal in the program's text.
  @discardableResult
  @inline(__always)
  public func send(
    _ message: consuming Message, to name: StaticString, priority: MessagePriority = .normal
  ) -> SendResult {
    unsafe send(message, to: name.bytes, priority)
  }

  /// Sends to a name by its bytes.
  @discardableResult
  @inline(__always)
  public func send(
    _ message: consuming Message, to name: RawSpan, priority: MessagePriority = .normal
  ) -> SendResult {
    let block = message.take()
    return unsafe name.withUnsafeBytes {
      unsafe send(Message(adopting: block), to: $0, priority)
    }
  }

  /// Sends to a name that was hashed before.
  @discardableResult
  @inline(__always)
  public func send(
    _ message: consuming Message, to name: Name, priority: MessagePriority = .normal
  ) -> SendResult {
    let block = message.take()
    return name.withKey {
      names.send(Message(adopting: block), to: $0, priority: priority.rawValue)
    }
  }

  /// Sends to the owner of a number of 64 bits.
  @discardableResult
  public func send(
    _ message: consuming Message, to id: UInt64, priority: MessagePriority = .normal
  ) -> SendResult {
    names.send(message, to: id, priority: priority.rawValue)
  }

  /// Sends to the owner of a number of 128 bits.
  @discardableResult
  public func send(
    _ message: consuming Message, to id: UInt128, priority: MessagePriority = .normal
  ) -> SendResult {
    names.send(message, to: WideID(id), priority: priority.rawValue)
  }

  /// Sends a copy of `bytes`.
  @discardableResult
  @inline(__always)
  public func send(
    _ bytes: RawSpan, to name: String, priority: MessagePriority = .normal
  ) -> SendResult {
    send(bytes, to: lookUp(name), priority)
  }

  /// Sends a copy of `bytes` to a name that was hashed before.
  @discardableResult
  @inlinable @inline(__always)
  public func send(
    _ bytes: RawSpan, to name: Name, priority: MessagePriority = .normal
  ) -> SendResult {
    name.lookUpAtOnce(
      in: looker, mailbox: { RouteResult(Mailbox(rawValue: $0).send(bytes, priority: priority)) },
      other: { send(bytes, to: find($0), priority) })
  }

  @usableFromInline
  func send(_ bytes: RawSpan, to target: Target?, _ priority: MessagePriority) -> SendResult {
    guard let target else { return .unknown }
    return unsafe bytes.withUnsafeBytes {
      unsafe names.send(copying: $0, to: target.word, priority: priority.rawValue)
    }
  }

  @inline(__always)
  private func send(
    _ message: consuming Message, to name: UnsafeRawBufferPointer, _ priority: MessagePriority
  ) -> SendResult {
    guard Name.lengths ~= name.count else { return .unknown }
    return unsafe names.send(message, to: names.hashed(name), priority: priority.rawValue)
  }

  // MARK: Many at once

  /// The results of many sends, counted.
  public typealias SendCounts = AloftEngine.SendCounts

  /// Sends a message to each of many names, in their order. The results are those of separate calls
  /// of `send`, but the names are looked up sixteen at a time, so that waits for memory overlap.
  /// This pays for more names than the processor's caches hold. With a few thousand, `send` of
  /// bytes is faster, because it needs no `Message`.
  ///
  /// - Parameter message: makes the message for the name at an index.
  @discardableResult
  public func send(
    toEach names: Span<Name>, priority: MessagePriority = .normal,
    _ message: (_ place: Int) -> Message
  ) -> SendCounts {
    var counts = SendCounts()
    unsafe forSixteenEach(names) { start, keys in
      unsafe self.names.send(keys, priority: priority.rawValue) {
        message(start + $0)
      } done: {
        counts.add($0)
      }
    }
    return counts
  }

  /// Calls `body` with the keys of up to 16 names, and the index of the first one, for all names.
  private func forSixteenEach(
    _ names: Span<Name>, _ body: (_ start: Int, UnsafeBufferPointer<NameKey>) -> Void
  ) {
    unsafe names.withUnsafeBufferPointer { names in
      unsafe withUnsafeTemporaryAllocation(of: NameKey.self, capacity: 16) { keys in
        for start in stride(from: 0, to: names.count, by: 16) {
          let count = min(16, names.count - start)
          for place in 0..<count {
            unsafe keys.initializeElement(
              at: place, to: Name.key(at: names.baseAddress! + start + place))
          }
          unsafe body(start, UnsafeBufferPointer(rebasing: UnsafeBufferPointer(keys)[..<count]))
        }
      }
    }
  }
}
