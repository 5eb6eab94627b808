import AloftClusterSim
import AloftLog
import AloftRaft
import AloftSession
import AloftSim
import AloftSimRandom
import AloftSystem

/// The disk of a simulated machine, which outlives its processes. Times in nanoseconds.
package final class SimVolume {
  /// The duration of a piece of work.
  package var delay: ClosedRange<Int> = SimVolume.usualDelay
  /// The part that the log gets, beside snapshots.
  var bandwidth = SimBandwidth()
  /// It finishes nothing until then.
  package var hangsUntil: UInt64 = 0
  var isFull: Bool = false { didSet { wasFull = wasFull || isFull } }
  private(set) var wasFull: Bool = false
  fileprivate var files = SimFiles()
  fileprivate var mark = SimMark()

  static let usualDelay: ClosedRange<Int> = 20_000...400_000
}

/// A log's files on a simulated disk. Each lane does its jobs in order, as its thread would.
final class SimLogStorage: LogStorage, @unchecked Sendable {
  // @unchecked: a world has one thread.
  private struct Job {
    let steps: [DiskStep]
    let finish: () -> Void

    var writtenBytes: Int {
      steps.reduce(0) { sum, step in
        switch step {
        case .write(_, _, let bytes): sum + bytes.count
        case .writeThrough(_, let blocks): sum + blocks.records.count
        default: sum
        }
      }
    }
  }

  let freeBytes: UInt64? = 1 << 40
  private var volume: SimVolume
  private unowned let sim: NodeSim
  private var jobs: [DiskLane: [Job]] = [:]

  init(_ volume: SimVolume, in sim: NodeSim) { (self.volume, self.sim) = (volume, sim) }

  /// Small files and pieces, so that a short history has many.
  func memberOptions(_ options: RaftLogOptions) -> MemberOptions {
    let isEmpty: Bool = (try? LogRecovery(volume.files))?.isEmpty == true
    var member: MemberOptions = options.forMember(isFounding: options.bootstraps && isEmpty)
    guard sim.options.hasSmallSizes else { return member }
    (member.fileBytes, member.pieceBytes, member.blocks) = (16_384, 4_000, .simulated)
    member.keptEntries = member.snapshotEntries / 2
    member.faults = RaftFaults(sim.options.faults.compactMap(\.ofLog))
    return member
  }

  func read(_ told: @escaping @Sendable (LogRecovery?, String) -> Void) {
    add(.log) { [self] in
      do {
        var found = try LogRecovery(volume.files)
        try found.check(against: volume.mark.read())
        told(found, "")
      } catch {
        told(nil, "\(error)")
      }
    }
  }

  func carryOut(
    _ lane: DiskLane, _ steps: [DiskStep],
    _ told: @escaping @Sendable (Result<[UInt8], DiskFailure>, DiskRoom) -> Void
  ) {
    add(lane, steps) { [self] in
      do throws(DiskFailure) {
        if volume.isFull { throw DiskFailure(isFull: true, "no space left") }
        var read: [UInt8] = []
        for step in steps { read = try volume.files.carryOut(step) }
        told(.success(read), .plenty)
      } catch {
        told(.failure(error), .plenty)
      }
    }
  }

  func load(
    _ snapshot: StoredSnapshot, into load: SnapshotLoad,
    _ told: @escaping @Sendable (Result<Void, DiskFailure>) -> Void
  ) {
    add(.snapshots) { [self] in
      let bytes: [UInt8] = volume.files.read(
        snapshot.name, at: UInt64(SnapshotHead.bytes), count: Int(snapshot.head.length))
      // An odd size, so that the cuts fall anywhere in the pieces.
      for start in stride(from: 0, to: bytes.count, by: 1_021) {
        _ = load.take(Array(bytes[start...].prefix(1_021)))
      }
      sim.snapshotRestoredAt = sim.world.now
      told(.success(()))
    }
  }

  func look(_ told: @escaping @Sendable (DiskRoom, _ deleted: String?) -> Void) {
    told(.plenty, nil)
  }

  /// Only copies of a directory differ by the member's file, and there are none.
  func renew() {}

  func keep(_ mark: LogMark) {
    volume.mark.write(mark, hasChecksum: !sim.options.sessionFaults.contains(.markUnchecked))
  }

  func close(_ told: @escaping @Sendable () -> Void) {
    add(.log) { [self] in add(.snapshots, finish: told) }
  }

  /// The disk keeps a part of the jobs under way, and may lose its power. The process goes on with
  /// a copy until it has freed its memory.
  func crash() {
    let real: SimVolume = exchange(&volume, with: SimVolume())
    volume.files = real.files
    for steps in DiskLane.allCases.compactMap({ jobs[$0]?.first?.steps }) {
      for step in steps.prefix(sim.world.random.below(steps.count + 1)) {
        _ = try? real.files.carryOut(step)
      }
    }
    guard sim.chance(50) else { return }
    real.files.losePower(&sim.world.random)
    if sim.options.hasTornMarks { real.mark.tear(&sim.world.random) }
  }

  private func add(_ lane: DiskLane, _ steps: [DiskStep] = [], finish: @escaping () -> Void) {
    jobs[lane, default: []].append(Job(steps: steps, finish: finish))
    if jobs[lane]?.count == 1 { work(lane) }
  }

  private func work(_ lane: DiskLane) {
    let bytes: Int = lane == .log ? jobs[lane]?.first?.writtenBytes ?? 0 : 0
    let transferNs: Int = volume.bandwidth.transfer(bytes: bytes, now: sim.world.now)
    sim.world.after(nanoseconds: sim.world.random.in(volume.delay) + transferNs) { [self] in
      guard sim.world.now >= volume.hangsUntil else {
        return sim.after(ms: 20...20) { self.work(lane) }
      }
      jobs[lane]?.first?.finish()
      jobs[lane]?.removeFirst()
      if jobs[lane]?.isEmpty == false { work(lane) }
    }
  }
}
