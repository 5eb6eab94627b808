import AloftNodeSim
import Testing

/// No lease notices that its machine was paused together with its clocks.
struct PausedMachineStories {
  private func staleReads(
    seed: UInt64, on store: NodeSimOptions.Standby?, confirmed: Bool
  ) throws -> Set<PausedMachineSim.StaleRead> {
    var options = NodeSimOptions()
    options.store = store
    let result = try PausedMachineSim(seed: seed, options: options).run(confirmsReads: confirmed)
    #expect(result.violation == nil, "seed \(seed)")
    return result.stale
  }

  @Test(
    "Plain reads miss each kind of change, at a node and by a client, and confirmed ones none",
    arguments: [nil, NodeSimOptions.Standby.synchronous])
  func paused(store: NodeSimOptions.Standby?) throws {
    let kinds: Int = 2 * PausedMachineSim.Change.allCases.count
    var missed: Set<PausedMachineSim.StaleRead> = []
    // Three seeds pause each machine. A node may hear of its death before it gets to a read.
    for seed: UInt64 in 1...12 where seed <= 3 || missed.count < kinds {
      missed.formUnion(try staleReads(seed: seed, on: store, confirmed: false))
      #expect(try staleReads(seed: seed, on: store, confirmed: true) == [], "seed \(seed)")
    }
    #expect(missed.count == kinds)
  }
}
