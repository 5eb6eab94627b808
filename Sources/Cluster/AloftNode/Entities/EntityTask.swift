internal import AloftAtomics
internal import AloftCluster
internal import AloftEngine

internal import func Aloft.withDirectContinuation

/// Runs an entity's handler in one task, from its first step to its last.
@safe
final class EntityTask: EntityBehavior, @unchecked Sendable {
  // @unchecked: the variables are used on the node's home loop only.

  /// The entity whose handler the present task runs for.
  @TaskLocal static var current: EntityWorker?

  private let entity: Entity
  private let loop: EventLoop
  private let makeHandler: @Sendable (Entity) throws -> any EntityHandler
  @safe @exclusivity(unchecked) private var task: Task<Void, Never>?
  @exclusivity(unchecked) private var waiting: UnsafeContinuation<EntityStep, Never>?

  init(_ entity: Entity, _ makeHandler: @escaping @Sendable (Entity) throws -> any EntityHandler) {
    self.entity = entity
    self.makeHandler = makeHandler
    loop = entity.worker.handlerLoop
  }

  var queuesSteps: Bool { true }

  func perform(_ step: EntityStep) {
    // Between two steps the task has no cancellation handler of the program.
    if case .stop(.cancelled) = step { task?.cancel() }
    if let waiting = unsafe waiting.take() {
      unsafe waiting.resume(returning: step)
    } else {
      start(with: step)
    }
    guard entity.worker.isQueued else { return }
    // This job follows the step's first one.
    loop.executeUnrefused { [worker = entity.worker] in
      worker.home.executeSurely { worker.noteStepBegun() }
    }
  }

  private func start(with step: EntityStep) {
    assert(task == nil)
    // Detached, because the first caller's task-local values aren't the entity's.
    task = Task.detached(executorPreference: loop) { [self] in
      await Self.$current.withValue(entity.worker) { await run(from: step) }
    }
  }

  /// Cancelling runs the program's cancellation handlers, which must not delay the home loop.
  func cancel() { loop.executeSurely { [task] in task?.cancel() } }

  private func run(from first: EntityStep) async {
    let address: UInt = CurrentTask.address
    defer { loop.taskOwners.release(address) }
    var handler: (any EntityHandler)?
    var step: EntityStep = first
    while true {
      loop.taskOwners.claim(address, for: entity.worker.loopCall)
      var answer: EntityAnswer = .success([])
      do {
        switch step {
        case .call where entity.worker.isFenced, .alarm where entity.worker.isFenced:
          throw CancellationError()
        case .call(let message):
          if handler == nil { handler = try makeHandler(entity) }
          answer = .success(try await handler?.received(entity, message) ?? [])
        case .batch: preconditionFailure("a batch for a handler that may suspend")
        case .alarm:
          if handler == nil { handler = try makeHandler(entity) }
          try await handler?.alarm(entity)
        case .stop(let reason): try await handler?.stopping(entity, reason)
        }
      } catch {
        let full: EntityError? = entity.worker.fullOutbox?.passedOn(as: error)
        answer = .failure(full ?? EntityError(.thrown, "\(error)"))
      }
      if case .stop = step {
        handler = nil
        return unsafe finish(answer, nil)
      }
      step = unsafe await withDirectContinuation { unsafe finish(answer, $0) }
      CurrentTask.acquireResumption()
    }
  }

  private func finish(_ answer: EntityAnswer, _ next: UnsafeContinuation<EntityStep, Never>?) {
    entity.worker.home.executeSurely { [self] in
      unsafe waiting = unsafe next
      entity.worker.finish(answer)
    }
  }
}
