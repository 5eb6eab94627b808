import AloftEngine
import AloftQueue
import CAloft
import Synchronization

/// The functions of a worker child, which all its states share.
final class WorkerCallbacks: Sendable {
  let app: Callbacks<aloft_worker_callbacks>

  init(
    _ source: UnsafePointer<aloft_worker_callbacks>?, _ context: UnsafeMutableRawPointer?
  ) throws(AloftError) {
    app = unsafe try Callbacks(source, aloft_worker_callbacks(), context)
    guard unsafe app.functions.on_message == nil || app.functions.on_message_async == nil else {
      throw AloftError(ALOFT_EINVAL, "on_message and on_message_async are both set: set one")
    }
  }

  var isAsync: Bool { unsafe app.functions.on_message_async != nil }

  func dropped(_ message: consuming Message, _ error: any Error) {
    let code = Int32(AloftError(error).codeOfC)
    unsafe app.functions.on_drop?(message.block.pointer, code, app.context)
  }
}

/// What an `aloft_worker` points to: one state of a worker, from its start to its end.
@safe
final class CallbackWorker: WorkerBehavior, OpaqueObject {
  static var parameter: StaticString { "worker" }

  private let shared: WorkerCallbacks
  private var app: Callbacks<aloft_worker_callbacks> { shared.app }
  private var state: UnsafeMutableRawPointer?
  private var hasStarted = false
  /// While this is its worker's behaviour.
  private(set) weak var worker: MailboxWorker?
  /// Which of an async worker's states it is.
  private(set) var incarnation: UInt32 = 0

  init(_ shared: WorkerCallbacks) { self.shared = shared }

  deinit {
    if hasStarted { unsafe app.functions.on_free?(state, app.context) }
  }

  func started(_ worker: MailboxWorker) throws {
    self.worker = worker
    hasStarted = true
    try check(unsafe app.functions.on_start?(pointer, &state, app.context))
  }

  func received(_ worker: MailboxWorker, _ message: consuming Message) throws {
    try check(
      unsafe app.functions.on_message?(pointer, message.block.pointer, state, app.context))
  }

  func stopping(_ worker: MailboxWorker) {
    unsafe app.functions.on_stop?(pointer, state, app.context)
  }

  func linkEnded(_ worker: MailboxWorker, _ id: MailboxID) -> Bool {
    let other = aloft_mailbox(id: id.rawValue)
    return unsafe app.functions.on_link_end?(pointer, other, state, app.context) ?? -1 >= 0
  }
}

/// Of an async worker only the messages take time.
extension CallbackWorker: AsyncWorkerBehavior {
  func start(_ worker: Worker, _ step: WorkerStep) {
    incarnation = worker.incarnation
    do {
      try started(worker.core)
      step.complete(nil)
    } catch {
      step.complete(error)
    }
  }

  func handle(_ worker: Worker, _ message: consuming Message, _ step: WorkerStep) {
    let block: MessageBlock = message.take()
    let work = CallbackWork(step, of: self, block)
    step.kept = work
    step.onCancel = { [self] in
      if !work.isComplete { unsafe app.functions.on_cancel?(pointer, state, app.context) }
    }
    unsafe app.functions.on_message_async?(
      pointer, block.pointer, work.handOut(), state, app.context)
  }

  func stop(_ worker: Worker, _ step: WorkerStep) {
    stopping(worker.core)
    step.complete(nil)
  }

  func linkEnded(_ worker: Worker, _ id: MailboxID) -> Bool { linkEnded(worker.core, id) }
}

/// What an `aloft_work` points to. It keeps the state and the message alive, and its step keeps it
/// until the loop has heard of the completion, so that the state is freed there.
final class CallbackWork: OpaqueObject {
  static var parameter: StaticString { "work" }

  private let worker: CallbackWorker
  private let block: MessageBlock
  private var step: WorkerStep?
  private let hasCompleted = Atomic<Bool>(false)

  init(_ step: WorkerStep, of worker: CallbackWorker, _ block: MessageBlock) {
    self.step = step
    self.worker = worker
    self.block = block
  }

  deinit { MessageBlock.release(block) }

  var isComplete: Bool { hasCompleted.load(ordering: .acquiring) }

  /// Takes the application's reference back, and returns the step that is to be completed.
  @inline(never)
  static func finish(_ pointer: OpaquePointer?) throws(AloftError) -> WorkerStep? {
    let work: CallbackWork = unsafe try takeBack(pointer)
    work.hasCompleted.store(true, ordering: .releasing)
    return work.step.take()
  }
}

/// Tells C callbacks of a process worker.
@safe
final class CallbackProcess: ProcessBehavior, @unchecked Sendable {
  // @unchecked: immutable.
  private let app: Callbacks<aloft_process_callbacks>

  init(
    _ source: UnsafePointer<aloft_process_callbacks>?, _ context: UnsafeMutableRawPointer?
  ) throws(AloftError) {
    app = unsafe try Callbacks(source, aloft_process_callbacks(), context)
  }

  func started(_ worker: ProcessWorker, pid: Int32) {
    unsafe app.functions.on_start?(pid, app.context)
  }

  func received(_ worker: ProcessWorker, _ bytes: UnsafeRawBufferPointer) {
    unsafe app.functions.on_data?(bytes.baseAddress, bytes.count, app.context)
  }

  func ended(_ worker: ProcessWorker, _ end: ProcessEnd) {
    switch end {
    case .exited(let code): unsafe app.functions.on_end?(code, 0, app.context)
    case .signaled(let number): unsafe app.functions.on_end?(0, number, app.context)
    case .unknown: unsafe app.functions.on_end?(-1, 0, app.context)
    }
  }

  func failedToStart(_ worker: ProcessWorker, _ error: AloftError) {
    unsafe app.functions.on_start_failed?(Int32(error.codeOfC), app.context)
  }
}
