internal import AloftAtomics
internal import AloftClientCore
public import AloftCluster
internal import AloftEngine

/// The behaviour of an entity: a worker for one name, of which the cluster has one at a time.
///
/// ```swift
/// struct Counter: EntityHandler {
///   func received(_ entity: Entity, _ message: [UInt8]) throws -> [UInt8] {
///     try entity.save("\((Int(entity.text) ?? 0) + 1)")
///     return entity.state
///   }
/// }
/// ```
/// Each method begins when the one before has returned, and its changes are stored. If one throws,
/// its changes are discarded, and a new handler gets the next message.
///
/// **Threads**: one task on an event loop, so a handler may suspend but must not block. The task is
/// cancelled when the node's lease ends.
public protocol EntityHandler: SendableMetatype {
  /// Handles a call or a message. A call gets the reply when the changes are stored.
  nonisolated(nonsending) mutating func received(
    _ entity: Entity, _ message: [UInt8]
  ) async throws -> [UInt8]
  /// The alarm is due. It is repeated until this has returned and its changes are stored.
  nonisolated(nonsending) mutating func alarm(_ entity: Entity) async throws
  /// The handler is about to be released. A process that dies doesn't call this.
  nonisolated(nonsending) mutating func stopping(
    _ entity: Entity, _ reason: EntityStopReason
  ) async throws
}

extension EntityHandler {
  /// Does nothing.
  public func alarm(_ entity: Entity) {}
  /// Does nothing.
  public func stopping(_ entity: Entity, _ reason: EntityStopReason) {}
}

/// An entity's name, state and alarm, for its handler.
///
/// The changes of one call or alarm are stored together when the handler returns. **Threads**: any,
/// while a method of the handler runs.
public struct Entity: Sendable {
  let worker: EntityWorker
  /// The entities of its kind, to call others. A call to itself would wait for itself.
  public let siblings: Entities

  /// Its name within its kind.
  public var name: String { worker.name }
  /// What was last saved; empty for a new entity.
  public var state: [UInt8] { worker.state }
  /// The state as UTF-8.
  public var text: String { String(decoding: state, as: UTF8.self) }
  /// Whether an alarm is set. It is false when the alarm's handler begins.
  public var hasAlarm: Bool { worker.hasAlarm }
  /// Whether an earlier run of this message, alarm or call with a key has made a resumable flush,
  /// and hasn't returned. What it had flushed is stored, and other work may have followed.
  public var isResuming: Bool { worker.isResuming }
  /// Set while it handles a message. The ID is the same in each attempt, and names the message in
  /// its sender's outbox. Attempts count from 1, and may begin again at another node.
  public var message: (id: UInt64, attempt: Int)? { worker.message }

  /// Replaces the state. An entity with an empty state and no alarm is deleted.
  /// - Throws: ``SessionFailure``: `limit` above 512 KiB; `notAccepting` if another worker may
  ///   serve the entity by now; `invalid` if no method of the handler runs.
  public func save(_ state: [UInt8]) throws {
    do { try worker.save(state) } catch { throw error.thrown }
  }

  /// Replaces the state by a text, as UTF-8.
  public func save(_ text: String) throws { try save(Array(text.utf8)) }

  /// Sets the entity's one alarm. The delay counts from when the change is stored.
  /// - Throws: as `save` does.
  public func setAlarm(after delay: Duration) throws {
    let milliseconds = UInt64(max(0, delay.milliseconds))
    do { try worker.setAlarm(afterMs: milliseconds) } catch { throw error.thrown }
  }

  /// Removes the alarm, if there is one.
  /// - Throws: as `save` does.
  public func cancelAlarm() throws {
    do { try worker.setAlarm(afterMs: nil) } catch { throw error.thrown }
  }

  /// Sends a message that is stored with this step's other changes, or not at all. The receiver's
  /// `received` gets it afterwards, and its changes are stored exactly once. Nobody gets a reply.
  ///
  /// Messages to one receiver arrive in the order in which they are due.
  /// - Parameters:
  ///   - message: up to 64 KiB.
  ///   - receiver: any entity of the cluster, also this one.
  ///   - delay: counts from when the change is stored.
  ///   - id: 1 to 200 bytes, for ``cancel(id:)``. It replaces this entity's timer with that ID. If
  ///     it is for this entity, emptying the state cancels it.
  /// - Throws: as `save` does; also `limit` if the outbox is full.
  public func send(
    _ message: [UInt8], to receiver: EntityReference, after delay: Duration = .zero,
    id: String? = nil
  ) throws {
    do throws(EntityError) {
      try worker.send(OutgoingMessage(to: receiver.name.get(), message, after: delay, id: id))
    } catch {
      throw error.thrown
    }
  }

  /// Sends a text, as UTF-8.
  public func send(
    _ text: String, to receiver: EntityReference, after delay: Duration = .zero, id: String? = nil
  ) throws { try send(Array(text.utf8), to: receiver, after: delay, id: id) }

  /// Removes this entity's timer with that ID, if there is one. One for this entity never arrives
  /// then. One for another entity still may, if it is due already.
  /// - Throws: as `save` does.
  public func cancel(id: String) throws {
    do { try worker.send(OutgoingMessage(cancelling: id)) } catch { throw error.thrown }
  }

  /// Publishes an event of up to 32 KiB once this step's changes are stored. An entity's events
  /// reach a topic once and in order. A topic that doesn't exist is created with the default
  /// history, and the entity's durability.
  /// - Throws: as `send` does.
  public func publish(_ event: [UInt8], to topic: String) throws {
    do { try worker.send(OutgoingMessage(event: event, topic: topic)) } catch { throw error.thrown }
  }

  /// Stores the changes so far, for a handler that is about to tell others of them. The messages
  /// that it has sent so far go out, whatever follows.
  ///
  /// ```swift
  /// if !entity.isResuming {
  ///   try entity.save("charging")
  ///   try await entity.flush(.resumable)
  /// }
  /// try await provider.charge(key: entity.name)
  /// try entity.save("charged")
  /// ```
  /// - Parameter form: what becomes of the message, alarm or call if the handler doesn't return. In
  ///   `alarm`, a resumable flush leaves a change of the alarm for the handler's end.
  /// - Throws: ``SessionFailure``: `invalid` for a resumable flush after an ending one. If the
  ///   changes couldn't be stored, the handler is cancelled and replaced.
  nonisolated(nonsending) public func flush(_ form: EntityFlush) async throws {
    let error: EntityError? = await Promise<EntityError?>.value(ended: .ended) { [worker] promise in
      do throws(EntityError) {
        try worker.flush(form) { promise.complete($0) }
      } catch {
        promise.complete(error)
      }
    }
    if let error { throw error.thrown }
  }

  /// Has the compiler name both forms, neither of which is a safe default.
  @available(
    *, unavailable,
    message: """
      say what happens if the handler doesn't return: after flush(.resumable) it gets its message \
      again, and after flush(.ending) the rest of its work is lost
      """
  )
  nonisolated(nonsending) public func flush() async throws {}
}

/// An entity's handler has thrown an error, so the changes that it hadn't flushed are discarded.
public struct EntityFailure: Error, Hashable, Sendable, CustomStringConvertible {
  /// The description of the handler's error.
  public let description: String

  /// An error for a handler to throw.
  public init(_ description: String) { self.description = description }
}

extension EntityError {
  /// As a program gets it.
  package var thrown: any Error {
    switch code {
    case .unhosted, .unavailable: SessionFailure(.notAccepting, text)
    case .busy: SessionFailure(.busy, text)
    case .interrupted, .uncertain: SessionFailure(.uncertain, text)
    case .limit: SessionFailure(.limit, text)
    case .weaker: SessionFailure(.weaker, text)
    case .invalid: SessionFailure(.invalid, text)
    case .exists: SessionFailure(.exists, text)
    case .thrown: EntityFailure(text)
    case .cancelled: CancellationError()
    }
  }

  /// This refusal of a full outbox, if it is what a handler has thrown.
  package func passedOn(as error: any Error) -> EntityError? {
    code == .limit && error as? SessionFailure == SessionFailure(.limit, text) ? self : nil
  }
}
