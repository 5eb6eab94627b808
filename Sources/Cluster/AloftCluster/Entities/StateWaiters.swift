import AloftMembership
import AloftSession

/// The callers that wait at an entity's owner until its stored state changes.
///
/// A wait ends after some seconds in any case, and the caller asks again. So no caller that has
/// gone is remembered for long. Used on the node's home loop only.
final class StateWaiters {
  /// Far below the time limit of the caller's request.
  private static var waitNs: UInt64 { 3_000_000_000 }
  /// For all entities of a node, so that waits leave most of the links' calls to others.
  fileprivate static var countMax: Int { 8_192 }

  private let host: EntityHost
  private let storage: EntityStorage
  private let state: [UInt8]
  private var version: UInt64
  private let end: UInt64
  private var answers: [(EntityAnswer) -> Void] = []

  fileprivate init(_ storage: EntityStorage, at host: EntityHost) {
    (self.host, self.storage) = (host, storage)
    (state, version) = (storage.record.state, storage.version)
    end = host.scheduler.now() + Self.waitNs
  }

  /// Stands for a state in a request.
  static func digest(of state: [UInt8]) -> UInt64 { SipHash(key: (0, 0)).short(state) }

  fileprivate func add(_ answer: @escaping (EntityAnswer) -> Void) {
    host.stateWaiterCount += 1
    answers.append(answer)
  }

  /// The answer for all waiters; nil while they go on waiting.
  fileprivate func outcome(at current: EntityStorage?, now: UInt64) -> EntityAnswer? {
    guard current === storage, storage.handoverEnd == nil, !host.isDraining else {
      return .failure(.unavailable)
    }
    if now < end, version == storage.version { return nil }
    version = storage.version
    return now < end && state == storage.record.state ? nil : .success(storage.record.state)
  }

  func answer(_ outcome: EntityAnswer) {
    host.stateWaiterCount -= answers.count
    for answer in answers { answer(outcome) }
  }
}

extension Activation {
  /// Answers with the stored state, as soon as that differs from the one with this digest.
  func awaitChange(
    from digest: UInt64, _ storage: EntityStorage, _ answer: @escaping (EntityAnswer) -> Void
  ) {
    answerStateWaiters(now: host.scheduler.now())
    let state: [UInt8] = storage.record.state
    guard StateWaiters.digest(of: state) == digest else { return answer(.success(state)) }
    guard !host.isDraining else { return answer(.failure(.unavailable)) }
    guard host.stateWaiterCount < StateWaiters.countMax else {
      return answer(.failure(EntityError(.busy, "too many callers wait for states at its node")))
    }
    let waiters: StateWaiters = stateWaiters ?? StateWaiters(storage, at: host)
    stateWaiters = waiters
    waiters.add(answer)
  }

  func answerStateWaiters(now: UInt64) {
    guard let outcome: EntityAnswer = stateWaiters?.outcome(at: storage, now: now) else { return }
    stateWaiters.take()?.answer(outcome)
  }
}

extension EntityCall {
  /// A request for the entity's stored state, which is answered when that differs from `known`, or
  /// after some seconds. It fails as `invalid` at an owner of 0.7.0.
  package convenience init(awaitingChangeOf name: EntityName, from known: [UInt8], deadline: UInt64)
  {
    let bytes: [UInt8] = ByteWriter.array(capacity: 8) { $0.put(StateWaiters.digest(of: known)) }
    self.init(.awaitChange, name, bytes, deadline: deadline)
  }
}
