import AloftEngine
import AloftQueue
public import CAloft

// `aloft/supervision.h` is the manual of all of these.

/// Has `body` work on the worker, if this is its loop's thread and it is still the one.
private func onLoop(
  of worker: OpaquePointer?, isQuery: Bool = false, in function: StaticString = #function,
  _ body: (MailboxWorker) throws -> Void
) -> Int32 {
  unsafe CallbackWorker.with(worker, in: function) {
    guard let worker = $0.worker else { throw AloftError.workerEnded }
    guard worker.loop.isCurrent else {
      throw AloftError.otherLoop("worker", isLogged: !isQuery && !worker.loop.hasEnded)
    }
    guard worker.isPresent($0.incarnation) else { throw AloftError.workerEnded }
    try body(worker)
  }
}

extension AloftError {
  fileprivate static let workerEnded = AloftError(ALOFT_ECLOSED, "the worker has ended")
}

@c @implementation
public func aloft_worker_mailbox(
  _ worker: OpaquePointer!, _ mailbox: UnsafeMutablePointer<aloft_mailbox>!
) -> Int32 {
  unsafe onLoop(of: worker, isQuery: true) { worker in
    guard let mailbox = unsafe mailbox else { throw AloftError.null("mailbox") }
    guard let id = worker.mailbox else { throw AloftError.workerEnded }
    unsafe mailbox.pointee = aloft_mailbox(id: id.rawValue)
  }
}

@c @implementation
public func aloft_worker_finish(_ worker: OpaquePointer!) -> Int32 {
  unsafe onLoop(of: worker) { $0.finish() }
}

@c @implementation
public func aloft_worker_fail(_ worker: OpaquePointer!, _ error: Int32) -> Int32 {
  unsafe onLoop(of: worker) { worker in
    guard error < 0 else {
      throw AloftError(ALOFT_EINVAL, "error must be a negative code, not \(error)")
    }
    worker.fail(AloftError(Int(error), "aloft_worker_fail was called with \(error)"))
  }
}

@c @implementation
public func aloft_worker_progress(_ worker: OpaquePointer!) -> Int32 {
  unsafe onLoop(of: worker) { $0.reportProgress() }
}

@c @implementation
public func aloft_work_complete(_ work: OpaquePointer!, _ status: Int32) -> Int32 {
  completing {
    let error: AloftError? =
      status < 0 ? AloftError(Int(status), "aloft_work_complete was called with \(status)") : nil
    unsafe try CallbackWork.finish(work)?.complete(error)
  }
}

// MARK: Monitors and links

extension EndReason {
  var code: Int32 {
    switch self {
    case .gone, .connection: Int32(ALOFT_MAILBOX_GONE)
    case .closed: Int32(ALOFT_MAILBOX_CLOSED)
    case .failed: Int32(ALOFT_MAILBOX_FAILED)
    case .shutdown: Int32(ALOFT_MAILBOX_BY_SHUTDOWN)
    }
  }
}

/// What an `aloft_monitor` points to.
extension EndWatch: OpaqueObject {
  package static var parameter: StaticString { "monitor" }
}

@c @implementation
public func aloft_monitor_start(
  _ mailbox: aloft_mailbox, _ ended: aloft_monitored!, _ context: UnsafeMutableRawPointer!,
  _ monitor: UnsafeMutablePointer<OpaquePointer?>!
) -> Int32 {
  completing {
    let call = unsafe try Callback(ended, context, "ended")
    guard let monitor = unsafe monitor else { throw AloftError.null("monitor") }
    let watch = EndWatch { unsafe call.function(mailbox, $0.code, call.context) }
    unsafe monitor.pointee = watch.handOut()
    EndWatch.monitor(MailboxID(rawValue: mailbox.id), watch)
  }
}

@c @implementation
public func aloft_monitor_cancel(_ monitor: OpaquePointer!) -> Int32 {
  // That it was told is a matter of course: no message is made.
  returning { unsafe try EndWatch.takeBack(monitor).cancel() ? ALOFT_OK : ALOFT_ENOENT }
}

@c @implementation
public func aloft_link(_ a: aloft_mailbox, _ b: aloft_mailbox) -> Int32 {
  EndLink.make(MailboxID(rawValue: a.id), MailboxID(rawValue: b.id))
  return Int32(ALOFT_OK)
}
