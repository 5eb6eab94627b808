import AloftAtomics
import AloftEngine
import AloftQueue
import AloftSupervision
public import CAloft

// `aloft/supervision.h` is the manual of all of these.

/// What an `aloft_supervisor` points to.
private final class SupervisorBox: OpaqueObject, @unchecked Sendable {
  // @unchecked: immutable.
  static var parameter: StaticString { "supervisor" }
  let supervisor: Supervisor
  let loops: [EventLoop]

  init(_ supervisor: Supervisor, _ loops: [EventLoop]) {
    self.supervisor = supervisor
    self.loops = loops
  }
}

/// Runs `body` on the supervisor's loop with the child of that name.
private func withChild<Value: Sendable>(
  of box: SupervisorBox, _ name: UnsafePointer<CChar>?,
  _ body: @escaping @Sendable (Supervisor, ChildID) throws -> Value
) throws -> Value {
  let name = unsafe try readChildName(name)
  return try box.supervisor.loop.done { [supervisor = box.supervisor] _ in
    guard let id = supervisor.find(name) else {
      throw AloftError(ALOFT_ENONAME, "the supervisor has no child \"\(name)\"")
    }
    return try body(supervisor, id)
  }
}

/// An order to a child, which may have nothing to do.
/// - Parameter refusal: what is the case then, unless the supervisor is ending.
private func order(
  _ supervisor: OpaquePointer?, _ name: UnsafePointer<CChar>?, else refusal: StaticString,
  _ body: @escaping @Sendable (Supervisor, ChildID) -> Bool
) -> Int32 {
  unsafe SupervisorBox.with(supervisor) {
    guard unsafe try withChild(of: $0, name, body) else {
      throw AloftError(ALOFT_EBUSY, "the child \(refusal), or its supervisor is ending")
    }
  }
}

private func readChildName(_ name: UnsafePointer<CChar>?) throws(AloftError) -> String {
  guard let name = unsafe name else { throw .null("name") }
  let text = unsafe String(cString: name)
  guard 1...Int(ALOFT_NAME_BYTES_MAX) ~= text.utf8.count else {
    throw Names.lengthError(text.utf8.count)
  }
  return text
}

extension Callback<aloft_supervisor_event> {
  fileprivate func report(_ event: SupervisorEvent) {
    switch event {
    case .started(let name): unsafe report(ALOFT_CHILD_STARTED, name ?? "", ALOFT_OK, 0)
    case .restarting(let name, let error, let wait):
      let code = error.map { AloftError($0).codeOfC } ?? ALOFT_OK
      unsafe report(ALOFT_CHILD_RESTARTING, name ?? "", code, UInt64(wait.milliseconds))
    case .ended(let error):
      unsafe report(ALOFT_SUPERVISOR_ENDED, nil, error?.report() ?? ALOFT_OK, 0)
    }
  }

  private func report(_ event: Int, _ name: String?, _ code: Int, _ wait: UInt64) {
    guard let name else { return unsafe function(Int32(event), nil, Int32(code), wait, context) }
    unsafe name.withCString { unsafe function(Int32(event), $0, Int32(code), wait, context) }
  }
}

@c @implementation
public func aloft_supervisor_create(
  _ runtime: OpaquePointer!, _ loop: UInt32, _ options: UnsafePointer<aloft_supervisor_options>!,
  _ on_event: aloft_supervisor_event!, _ context: UnsafeMutableRawPointer!,
  _ supervisor: UnsafeMutablePointer<OpaquePointer?>!
) -> Int32 {
  unsafe RuntimeHandle.with(runtime) { runtime in
    let target = try runtime.loop(at: loop)
    let limits = unsafe try readSupervisorOptions(options)
    guard let supervisor = unsafe supervisor else { throw AloftError.null("supervisor") }
    let call = unsafe on_event == nil ? nil : try Callback(on_event, context, "on_event")
    let made = Supervisor(on: target, options: limits)
    try target.done { _ in
      made.observer = { unsafe call?.report($0) }
      made.begin()
    }
    unsafe supervisor.pointee = SupervisorBox(made, runtime.loops).handOut()
  }
}

@c @implementation
public func aloft_supervisor_destroy(
  _ supervisor: OpaquePointer!, _ done: aloft_task!, _ context: UnsafeMutableRawPointer!
) -> Int32 {
  completing {
    let supervisor = unsafe try SupervisorBox.takeBack(supervisor).supervisor
    let promise = unsafe StatusPromise(done, context)
    supervisor.loop.executeUnrefused { supervisor.shutDown { promise.complete(nil) } }
  }
}

// MARK: Children

@c @implementation
public func aloft_supervisor_add_worker(
  _ supervisor: OpaquePointer!, _ name: UnsafePointer<CChar>!, _ loop: UInt32,
  _ options: UnsafePointer<aloft_worker_options>!,
  _ callbacks: UnsafePointer<aloft_worker_callbacks>!, _ context: UnsafeMutableRawPointer!
) -> Int32 {
  unsafe SupervisorBox.with(supervisor) { box in
    let (name, target) = (unsafe try readChildName(name), try box.loops.at(loop))
    let shared = unsafe try WorkerCallbacks(callbacks, context)
    let (limits, kind) = unsafe try readWorkerOptions(options, shared)
    let worker: MailboxWorker =
      shared.isAsync
      ? AsyncMailboxWorker(
        name: name, on: target, options: limits, make: { CallbackWorker(shared) })
      : MailboxWorker(name: name, on: target, options: limits, make: { CallbackWorker(shared) })
    // Its mailbox is opened before its start. On an event loop nobody waits for another one.
    if target.isCurrent || EventLoop.current == nil {
      try target.done { _ in try worker.prepare() }
    }
    do {
      _ = try box.supervisor.loop.done { _ in try box.supervisor.add(worker, kind) }
    } catch {
      worker.remove()
      throw error
    }
  }
}

@c @implementation
public func aloft_supervisor_add_process(
  _ supervisor: OpaquePointer!, _ name: UnsafePointer<CChar>!,
  _ options: UnsafePointer<aloft_process_options>!,
  _ callbacks: UnsafePointer<aloft_process_callbacks>!, _ context: UnsafeMutableRawPointer!
) -> Int32 {
  unsafe SupervisorBox.with(supervisor) { box in
    let name = unsafe try readChildName(name)
    let plan = unsafe try ProcessPlan(options)
    let behavior = unsafe try CallbackProcess(callbacks, context)
    _ = try box.supervisor.loop.done { _ in
      let worker = ProcessWorker(
        name: name, of: plan.program, options: plan.limits, behavior: behavior,
        below: box.supervisor)
      // Its start may have to wait for those of others.
      try worker.prepare()
      do {
        return try box.supervisor.add(worker, plan.kind)
      } catch {
        worker.release()
        throw error
      }
    }
  }
}

@c @implementation
public func aloft_supervisor_mailbox(
  _ supervisor: OpaquePointer!, _ name: UnsafePointer<CChar>!,
  _ mailbox: UnsafeMutablePointer<aloft_mailbox>!
) -> Int32 {
  unsafe SupervisorBox.with(supervisor) { box in
    guard let mailbox = unsafe mailbox else { throw AloftError.null("mailbox") }
    let found = unsafe try withChild(of: box, name) { supervisor, id in
      let child = supervisor.child(id)
      return (child as? MailboxWorker)?.mailbox ?? (child as? ProcessWorker)?.mailbox
    }
    guard let found else {
      throw AloftError(ALOFT_ECLOSED, "the child has not been started yet, or has ended")
    }
    unsafe mailbox.pointee = aloft_mailbox(id: found.rawValue)
  }
}

@c @implementation
public func aloft_supervisor_pid(
  _ supervisor: OpaquePointer!, _ name: UnsafePointer<CChar>!
) -> Int32 {
  unsafe SupervisorBox.ask(supervisor) {
    unsafe try withChild(of: $0, name) { Int(($0.child($1) as? ProcessWorker)?.pid ?? 0) }
  }
}

@c @implementation
public func aloft_supervisor_stop(
  _ supervisor: OpaquePointer!, _ name: UnsafePointer<CChar>!
) -> Int32 {
  unsafe order(supervisor, name, else: "has stopped already") { $0.stopChild($1) }
}

@c @implementation
public func aloft_supervisor_start(
  _ supervisor: OpaquePointer!, _ name: UnsafePointer<CChar>!
) -> Int32 {
  unsafe order(supervisor, name, else: "runs already, or is stopping") { $0.startChild($1) }
}

@c @implementation
public func aloft_supervisor_restart(
  _ supervisor: OpaquePointer!, _ name: UnsafePointer<CChar>!
) -> Int32 {
  unsafe order(supervisor, name, else: "is stopping") { $0.restartChild($1) }
}

@c @implementation
public func aloft_supervisor_remove(
  _ supervisor: OpaquePointer!, _ name: UnsafePointer<CChar>!
) -> Int32 {
  unsafe order(supervisor, name, else: "has been removed") { $0.removeChild($1) }
}

@c @implementation
public func aloft_supervisor_statistics_get(
  _ supervisor: OpaquePointer!, _ statistics: UnsafeMutablePointer<aloft_supervisor_statistics>!
) -> Int32 {
  unsafe SupervisorBox.with(supervisor) { box in
    let counts = try box.supervisor.loop.done { _ in box.supervisor.statistics }
    var sum = aloft_supervisor_statistics()
    sum.children = UInt64(counts.children)
    sum.restarts = counts.restarts
    sum.spares = UInt64(counts.spares)
    unsafe try write(sum, to: statistics)
  }
}
