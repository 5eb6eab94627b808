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
  private let app: Callbacks<aloft_entity_callbacks>

  static var parameter: StaticString { "entity" }

  init(_ worker: EntityWorker, _ app: Callbacks<aloft_entity_callbacks>) {
    self.worker = worker
    self.app = app
    unsafe name = strdup(worker.name)
  }

  deinit { unsafe free(name) }

  func perform(_ step: EntityStep) {
    var status: Int32?
    switch step {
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
    if status != ALOFT_ENTITY_PENDING { finish(status ?? 0) }
  }

  func cancel() { unsafe app.functions.on_cancel?(pointer, app.context) }

  /// On the node's loop.
  func finish(_ status: Int32) {
    let full: EntityError? = status == ALOFT_ELIMIT ? worker.fullOutbox : nil
    let answer: EntityAnswer =
      status == 0
      ? .success(reply)
      : .failure(full ?? EntityError(.thrown, "the entity's step has returned \(status)"))
    reply = []
    worker.finish(answer)
  }
}
