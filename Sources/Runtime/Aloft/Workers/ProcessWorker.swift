public import AloftEngine

/// What the processes of one process worker are told to, on its supervisor's loop: one object for
/// all of them, one after another.
public protocol ProcessHandler: AnyObject, Sendable {
  /// A process has been started for it, or a spare promoted.
  func started(_ worker: ProcessWorker, pid: Int32)
  /// A message from the process; the bytes are valid until the call returns.
  func received(_ worker: ProcessWorker, _ bytes: RawSpan)
  /// The process has ended; what it had sent before has been told. For a temporary worker this is
  /// also called, without `started`, if its program can't be run: the exit code is then 127 for a
  /// missing program and 126 for one without permission, as in shells.
  func ended(_ worker: ProcessWorker, _ end: ProcessEnd)
}

extension ProcessHandler {
  public func started(_ worker: ProcessWorker, pid: Int32) {}
  public func ended(_ worker: ProcessWorker, _ end: ProcessEnd) {}
}

/// A supervised process, whichever it is at the moment. It lives on its supervisor's loop. What is
/// sent to its mailbox is passed on to the process, and waits while there is none.
public struct ProcessWorker: MessageReceiver, Sendable, Hashable {
  let core: AloftEngine.ProcessWorker

  /// The name that it was given, unique among its supervisor's children.
  public var name: String? { core.name }
  /// Its mailbox, which stays the same while processes come and go; nil when it's down for good.
  public var mailbox: Mailbox? { core.mailbox.map { Mailbox($0) } }

  /// The process at the moment; nil when there is none. Suspends.
  public func pid() async throws -> Int32? {
    let core = core
    return try await EventLoop(core.loop).run { core.pid }
  }

  /// Sends the process a signal, through its pidfd, so never to another. False when there is none.
  @discardableResult
  public func signal(_ number: Int32) async throws -> Bool {
    let core = core
    return try await EventLoop(core.loop).run { core.signal(number) }
  }

  public static func == (a: ProcessWorker, b: ProcessWorker) -> Bool { a.core === b.core }
  public func hash(into hasher: inout Hasher) { hasher.combine(ObjectIdentifier(core)) }
}

/// Between the engine's class and the user's protocol.
final class ProcessAdapter: ProcessBehavior {
  private let handler: any ProcessHandler

  init(_ handler: any ProcessHandler) { self.handler = handler }

  func started(_ worker: AloftEngine.ProcessWorker, pid: Int32) {
    handler.started(ProcessWorker(core: worker), pid: pid)
  }

  func received(_ worker: AloftEngine.ProcessWorker, _ bytes: UnsafeRawBufferPointer) {
    unsafe handler.received(ProcessWorker(core: worker), bytes.bytes)
  }

  func ended(_ worker: AloftEngine.ProcessWorker, _ end: ProcessEnd) {
    handler.ended(ProcessWorker(core: worker), end)
  }

  func failedToStart(_ worker: AloftEngine.ProcessWorker, _ error: AloftError) {
    ended(worker, ProcessEnd(startFailure: error))
  }
}
