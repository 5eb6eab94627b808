import AloftCluster
import AloftEngine
import AloftSim
import AloftSimRandom

/// A simulated program's entity. It keeps a count in memory, which each call raises and saves.
final class SimEntity: EntityBehavior, @unchecked Sendable {
  // @unchecked: the simulator has one thread.

  /// The one byte of a message.
  enum Command: UInt8 {
    case read
    case add
    /// Also sets the alarm.
    case arm
    /// Also calls another entity first.
    case relay
    /// Never returns at a host that is about to be replaced.
    case hang
  }

  private let worker: EntityWorker
  private let caller: SimCaller?
  private let host: SimHost
  private unowned let story: EntitySim
  private var count: Int

  init(_ worker: EntityWorker, at host: SimHost, in story: EntitySim) {
    self.worker = worker
    self.host = host
    self.story = story
    caller = host.caller
    count = Self.count(in: worker.state)
  }

  static func count(in bytes: [UInt8]) -> Int { Int(String(decoding: bytes, as: UTF8.self)) ?? 0 }

  func perform(_ step: EntityStep) {
    // A killed process still runs its node's end.
    guard caller?.isGone == false else { return worker.finish(.failure(.ended)) }
    if case .stop(let reason) = step {
      if reason == .handOver { story.sim.result.ends += 1 }
      return worker.finish(.success([]))
    }
    if case .call([Command.hang.rawValue]) = step, host === story.resting { return }
    story.noteStep(of: worker.name, count: count)
    guard case .call(let message) = step else { return ring() }
    switch Command(rawValue: message[0]) {
    case .read, .hang, nil: worker.finish(.success(Array("\(count)".utf8)))
    case .add: later { self.add() }
    case .arm:
      try? worker.setAlarm(afterMs: UInt64(story.sim.world.random.in(0...600)))
      add()
    case .relay:
      story.call(EntitySim.leaf, .add, at: host, parent: worker) { [self] _ in add() }
    }
  }

  /// It goes on, so only the fence can stop it.
  func cancel() { story.noteCancellation(of: worker.name) }

  private func ring() {
    story.noteAlarm(of: worker.name, count: count)
    if worker.name == EntitySim.singleton { try? worker.setAlarm(afterMs: 100) }
    later { self.worker.finish(.success([])) }
  }

  private func add() {
    count += 1
    let bytes = Array("\(count)".utf8)
    do { try worker.save(bytes) } catch { return worker.finish(.failure(error)) }
    worker.finish(.success(bytes))
  }

  private func later(_ body: @escaping @Sendable () -> Void) {
    guard story.sim.chance(70) else { return body() }
    let delay = UInt64(story.sim.world.random.in(1...(story.sim.chance(15) ? 300 : 20)))
    _ = worker.home.timers.start(afterMilliseconds: delay, body)
  }
}
