public import AloftEngine
internal import AloftUV

/// Waits for the end of a mailbox or a connection. It remains active until that end or `cancel`,
/// whether or not this value is kept.
public struct Monitor: Sendable {
  private let watch: EndWatch

  init(_ action: @escaping @Sendable (EndReason) -> Void, _ begin: (EndWatch) -> Void) {
    watch = EndWatch(action)
    begin(watch)
  }

  /// Cancels the monitor: `action` won't be called. Returns false when it has been called, or is
  /// being called. Any thread.
  @discardableResult
  public func cancel() -> Bool { watch.cancel() }
}

/// Two mailboxes that end together.
public struct Link: Sendable {
  let undo: @Sendable () -> Void

  /// Removes the link. Any thread; idempotent.
  public func cancel() { undo() }
}

extension Runtime {
  /// Calls `action` once when the mailbox ends, or at once when it has ended already. A worker that
  /// is restarted keeps its mailbox, so a restart isn't an end. Any thread; O(1).
  ///
  /// `action` is called on the mailbox's loop and must not block; for a mailbox that had ended, on
  /// that loop or the calling thread.
  ///
  /// For a mailbox on another node it is called on this node's loop. `closed` is also reported when
  /// the link to that node ends, whether or not the node has.
  @discardableResult
  public func monitor(
    _ mailbox: Mailbox, _ action: @escaping @Sendable (EndReason) -> Void
  ) -> Monitor {
    Monitor(action) { EndWatch.monitor(mailbox.id, $0) }
  }

  /// Calls `action` once when the connection ends, or at once when it has ended already.
  @discardableResult
  public func monitor(
    _ connection: Connection, _ action: @escaping @Sendable (EndReason) -> Void
  ) -> Monitor {
    Monitor(action) { EndWatch.monitor(connection.id, $0) }
  }

  /// Links two mailboxes: the end of one ends the other. A failure of a worker's handler counts as
  /// an end, although its supervisor restarts it: then the other one fails as well. A worker can
  /// decide otherwise by `WorkerHandler.linkEnded`. A link takes effect once, and at once if one
  /// mailbox has ended already. A mailbox on this node ends with the link to the other one's node;
  /// a mailbox on another node isn't affected. Any thread; O(1).
  @discardableResult
  public func link(_ a: Mailbox, _ b: Mailbox) -> Link {
    Link(undo: EndLink.make(a.id, b.id))
  }
}
