import AloftC
import AloftCluster
import AloftEngine
import AloftSystem
import CAloft

/// What an `aloft_entity` points to. It and its worker hold each other until its last step.
@safe
final class EntityHandle: OpaqueObject, EntityBehavior, @unchecked Sendable {
  // @unchecked: the variables belong to the thread that works on the step.
  let worker: EntityWorker
  let name: UnsafeMutablePointer<CChar>?
  var reply: [UInt8] = []
  var userData: UnsafeMutableRawPointer?
  /// A callback has returned `ALOFT_ENTITY_PENDING`, and the step isn't complete yet.
  private var isPending: Bool = false
  private let app: Callbacks<aloft_entity_callbacks>

  static var parameter: StaticString { "entity" }

  init(_ worker: EntityWorker, _ app: Callbacks<aloft_entity_callbacks>) {
    self.worker = worker
    self.app = app
    unsafe name = strdup(worker.name)
  }

  deinit { unsafe free(name) }

  /// The loop of the program's callbacks.
  var loop: EventLoop { worker.loops.program }

  var queuesSteps: Bool { true }

  func perform(_ step: EntityStep) {
    loop.executeSurely { [self] in
      var status: Int32 = 0
      loop.activity.during(worker.loopCall) { status = run(step) }
      isPending = status == ALOFT_ENTITY_PENDING
      let answer: EntityAnswer? = isPending ? nil : takeAnswer(for: status)
      worker.home.executeSurely { [worker] in
        worker.noteStepBegun()
        if let answer { worker.finish(answer) }
      }
    }
  }

  private func run(_ step: EntityStep) -> Int32 {
    var status: Int32?
    switch step {
    case .call where worker.isFenced, .alarm where worker.isFenced: status = Int32(ALOFT_ENODE)
    case .call(let message):
      status = unsafe message.withUnsafeBytes {
        unsafe app.functions.on_call(pointer, $0.baseAddress, $0.count, app.context)
      }
    case .batch: preconditionFailure("a batch for callbacks that may suspend")
    case .alarm: status = unsafe app.functions.on_alarm?(pointer, app.context)
    case .stop(let reason):
      let number: Int =
        switch reason {
        case .idle: ALOFT_ENTITY_IDLE
        case .handOver: ALOFT_ENTITY_HAND_OVER
        case .cancelled: ALOFT_ENTITY_CANCELLED
        }
      unsafe app.functions.on_stop?(pointer, UInt32(number), app.context)
    }
    return status ?? 0
  }

  func cancel() {
    loop.executeSurely { [self] in
      if isPending { unsafe app.functions.on_cancel?(pointer, app.context) }
    }
  }

  /// On `loop`: ends a pending step.
  func complete(_ status: Int32) {
    guard exchange(&isPending, with: false) else { return }
    let answer: EntityAnswer = takeAnswer(for: status)
    worker.home.executeSurely { [worker] in worker.finish(answer) }
  }

  private func takeAnswer(for status: Int32) -> EntityAnswer {
    defer { reply = [] }
    if status == 0 { return .success(reply) }
    let full: EntityError? = status == ALOFT_ELIMIT ? worker.fullOutbox : nil
    return .failure(full ?? EntityError(.thrown, "the entity's step has returned \(status)"))
  }
}
