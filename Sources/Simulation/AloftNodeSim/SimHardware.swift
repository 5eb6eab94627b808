import AloftCluster
import AloftEngine
import AloftLog
import AloftMembership
import AloftPostgres
import AloftSession
import AloftSim
import AloftSystem

/// The disk or the database, as one process of a node gets them.
final class SimHardware: NodeSimulation, @unchecked Sendable {
  // @unchecked: a world has one thread.
  let storeHistory: StoreHistory?
  private unowned let host: SimHost
  private unowned let sim: NodeSim
  private let driver: SimDriver
  private var storage: SimLogStorage?

  init(_ host: SimHost, on loop: EventLoop, in sim: NodeSim) {
    (self.host, self.sim, driver) = (host, sim, sim.world.driver(of: loop))
    storeHistory = sim.database.map { _ in StoreHistory() }
  }

  /// With these, a few sessions are enough for records to move.
  var sessionLimits: SessionLimits {
    var limits = SessionLimits()
    limits.recordsPerPageMax = 4
    limits.wastedBytesMax = 0
    if sim.options.hasSmallSizes { limits.timedLoanMaxMs = 150 }
    if sim.options.hasLongQueues { limits.entryBytesMax = 1 }
    return limits
  }

  func connectToStore(silence: Duration) -> any StoreClient & JobThread {
    guard let database = sim.database, let storeHistory else { preconditionFailure("no database") }
    return SimStoreClient(
      database, storeHistory, from: host.number, driver, silenceMs: Int(silence / .milliseconds(1)))
  }

  func openLog(
    _ options: RaftLogOptions, on loop: EventLoop, client: any ReplicatedLogClient
  ) throws(RaftLogError) -> any NodeLog {
    // A node without peers looks whether the directory of its log is empty.
    unsafe mkdir(options.directory, 0o700)
    unsafe mkdir("\(options.directory)/simulated", 0o700)
    let made = SimLogStorage(driver.isKilled ? SimVolume() : host.disk, in: sim)
    storage = made
    return try MemberLog(options, on: loop, client: client, storage: made)
  }

  func fill(_ memory: UnsafeMutableRawBufferPointer) {
    for place in 0..<memory.count {
      unsafe memory[place] = UInt8(truncatingIfNeeded: driver.randomWord())
    }
  }

  func crash() { storage?.crash() }
}
