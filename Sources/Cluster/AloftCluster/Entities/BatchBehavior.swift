import AloftAtomics
import AloftEngine

/// A handler that doesn't suspend, and acts only through its own value and its messages. So a copy
/// undoes a call, and many calls can share a commit.
package protocol PureEntity: Sendable {
  /// What is to be stored of it.
  var state: [UInt8] { mutating get throws }

  /// Returns the reply.
  mutating func handle(_ message: [UInt8], _ sending: inout Sending) throws -> [UInt8]
}

/// The messages that a ``PureEntity`` has sent.
package struct Sending: Sendable {
  package private(set) var messages: [OutgoingMessage] = []
  /// Why the outbox has last refused one.
  package private(set) var refusal: EntityError?
  /// The time of the step by the cluster's clock, in milliseconds since 1970.
  package private(set) var nowMs: UInt64 = 0
  /// The stored name of the type of the effect whose result is being handled.
  package private(set) var effectType: String?
  var room: OutboxRoom = .init()

  /// For an empty outbox.
  package init() {}

  init(for item: BatchInput.Item, _ room: OutboxRoom, nowMs: UInt64) {
    (self.room, self.nowMs, effectType) = (room.left(for: item), nowMs, item.effectType)
  }

  /// Sends an effect whose ID derives from `key`, if that is given.
  package mutating func perform(_ effect: OutgoingMessage, key: String?) throws(EntityError) {
    var keyed: OutgoingMessage = effect
    if let key {
      try EntityName.check(key, "an effect's key", max: 255)
      keyed.id = room.id(of: effect, key: key)
    }
    try send(keyed)
  }

  /// Cancels the timers with IDs that the entity has set for itself.
  package mutating func cancelOwnTimers() {
    // A cancellation needs no room, so it is never refused.
    for id in room.ownTimers { try? send(OutgoingMessage(cancelling: id)) }
  }

  package mutating func send(_ message: OutgoingMessage) throws(EntityError) {
    do {
      if let taken: OutgoingMessage = try room.take(message) { messages.append(taken) }
    } catch {
      refusal = error
      throw error
    }
  }
}

/// What a batch gives the handler.
package struct BatchInput: Sendable {
  struct Item: Sendable {
    let bytes: [UInt8]
    /// Nil for a call. After a message's failure, the later ones of its sender don't run.
    var sender: Int?
    /// A message's, in its sender's outbox.
    var number: UInt64 = 0
    var attempt: Int = 1
    /// What it takes of the entity's own outbox.
    var freedBytes: Int = 0
    /// It is from the entity's own outbox, where it was stored before format version 9.
    var lacksStoredCause: Bool = false
    /// Set if it is a timer in that outbox.
    var timerID: String?
    /// Nil for a call, whose messages and effects get random IDs.
    var cause: CauseID?
    /// Set for the result of an effect that has labels.
    var effectType: String?

    /// Whether it is from the entity's own outbox, as the results of its effects are.
    var isOwn: Bool { freedBytes > 0 }

    /// Notes the entry of the entity's own outbox that goes away when this item is handled.
    mutating func noteOwn(_ sent: OutgoingMessage) {
      (freedBytes, timerID, effectType) = (sent.byteCount, sent.timerID, sent.labels?.type)
      lacksStoredCause = sent.role == .message && sent.cause == nil
    }
  }

  let items: [Item]
  let room: OutboxRoom
  let nowMs: UInt64
}

/// What has come of a batch.
struct BatchOutput: Sendable {
  /// By item; nil for those that haven't run.
  var answers: [EntityAnswer?]
  /// Nil if it hasn't changed.
  var state: [UInt8]?
  var messages: [OutgoingMessage] = []
  /// The entity has timers with IDs for itself.
  var hasOwnTimers: Bool = false

  /// The batch has emptied the state, and those timers will still arrive.
  var leavesTimers: Bool { hasOwnTimers && state?.isEmpty == true }
}

/// Runs the batches of a ``PureEntity``.
package final class BatchBehavior<Handler: PureEntity>: EntityBehavior, @unchecked Sendable {
  // @unchecked: the variable belongs to the loop that works on the step.

  /// After this time the rest of a batch waits for the next one, and the loop serves others.
  private static var stretchNs: UInt64 { 5_000_000 }

  private let worker: EntityWorker
  private let loop: EventLoop
  private let load: @Sendable (_ name: String, _ state: [UInt8]) throws -> Handler
  @safe @exclusivity(unchecked) private var current: (handler: Handler, state: [UInt8])?

  /// - Parameter load: makes the handler from its stored state.
  package init(
    _ worker: EntityWorker, load: @escaping @Sendable (String, [UInt8]) throws -> Handler
  ) {
    self.worker = worker
    self.load = load
    loop = worker.handlerLoop
  }

  package var queuesSteps: Bool { true }

  package func cancel() {}

  package func perform(_ step: EntityStep) {
    switch step {
    case .stop:
      // Releasing the value may run code of the program.
      loop.executeSurely { [self] in
        current = nil
        finish(nil)
      }
    case .call, .alarm:
      worker.finish(.failure(EntityError(.thrown, "it has an alarm, which a typed entity lacks")))
    case .batch(let input):
      loop.executeSurely { [self] in
        loop.activity.during(worker.loopCall) { finish(Result { try run(input) }) }
      }
    }
  }

  /// Nil ends a step that isn't a batch.
  private func finish(_ result: Result<BatchOutput, any Error>?) {
    let result: Result<BatchOutput, EntityError>? = result?.mapError { .init(.thrown, "\($0)") }
    worker.home.executeSurely { [worker] in
      worker.noteStepBegun()
      switch result {
      case .success(let output): worker.finish(output)
      case .failure(let error): worker.finish(.failure(error))
      case nil: worker.finish(.success([]))
      }
    }
  }

  private func run(_ input: BatchInput) throws -> BatchOutput {
    let former: (handler: Handler, state: [UInt8]) = try current ?? start()
    var countMax: Int = input.items.count
    while true {
      var handler: Handler = former.handler
      var output: BatchOutput = run(input, countMax: countMax, &handler)
      do {
        let state: [UInt8] = try handler.state
        try EntityRecord.check(state: state)
        if !state.isSame(as: former.state) { output.state = state }
        current = (handler, state)
        return output
      } catch  where countMax > 1 {
        // Some call has left a state that can't be stored. Only that one is to fail.
        countMax /= 2
      } catch {
        var failed = BatchOutput(answers: input.items.map { _ in nil })
        failed.answers[0] = .failure(error as? EntityError ?? EntityError(.thrown, "\(error)"))
        return failed
      }
    }
  }

  private func start() throws -> (handler: Handler, state: [UInt8]) {
    var handler: Handler = try load(worker.name, worker.state)
    let state: [UInt8] = try handler.state
    return (handler, state)
  }

  private func run(_ input: BatchInput, countMax: Int, _ handler: inout Handler) -> BatchOutput {
    var output = BatchOutput(answers: input.items.map { _ in nil })
    var room: OutboxRoom = input.room
    var failed: Set<Int> = []
    let end: UInt64 = loop.machine.now() + Self.stretchNs
    for (index, item) in input.items.prefix(countMax).enumerated() {
      if index > 0, loop.machine.now() >= end { break }
      if let sender: Int = item.sender, failed.contains(sender) { continue }
      guard !room.isWithdrawn(item) else {
        output.answers[index] = .success([])
        continue
      }
      var next: Handler = handler
      var sending = Sending(for: item, room, nowMs: input.nowMs)
      do {
        guard item.isOwn || EffectResult(item.bytes) == nil else {
          throw EntityError(.invalid, "only an entity's own effects have results: send a request")
        }
        let reply: [UInt8] = try next.handle(item.bytes, &sending)
        if item.sender == nil { try EntityCall.check(reply: reply) }
        (handler, room) = (next, sending.room)
        output.messages += sending.messages
        output.answers[index] = .success(reply)
      } catch {
        if let sender: Int = item.sender { failed.insert(sender) }
        output.answers[index] = .failure(error as? EntityError ?? EntityError(.thrown, "\(error)"))
      }
    }
    output.hasOwnTimers = room.hasOwnTimers
    return output
  }
}
