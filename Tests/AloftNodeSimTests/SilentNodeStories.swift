import AloftNodeSim
import Testing

/// Clients leave a silent node when the cluster declares it down, and only then. All times are
/// simulated, and the workload's history is checked.
struct SilentNodeStories {
  private static let stores: [NodeSimOptions.Standby?] = [nil, .synchronous]

  private func run(
    _ cause: SilentNodeSim.Cause, seed: UInt64 = 1, _ change: (inout NodeSimOptions) -> Void
  ) throws -> SilentNodeSim.Outcome {
    var options = NodeSimOptions()
    options.sessions = 8
    change(&options)
    let outcome: SilentNodeSim.Outcome = try SilentNodeSim(seed: seed, options: options).run(cause)
    #expect(outcome.violation == nil, "seed \(seed)")
    #expect(outcome.answeredMs.count > 3)
    #expect(outcome.idleMoved == 0)
    return outcome
  }

  @Test(
    "Waiting clients are served elsewhere within 0.7 s, for one more connection of each loop",
    arguments: stores, [SilentNodeSim.Cause.frozen, .unreachable])
  func down(store: NodeSimOptions.Standby?, cause: SilentNodeSim.Cause) throws {
    for seed: UInt64 in 1...2 {
      let outcome: SilentNodeSim.Outcome = try run(cause, seed: seed) { $0.store = store }
      #expect(outcome.answeredMs.allSatisfy { $0 ?? .max < 700 }, "seed \(seed): \(outcome)")
      #expect(outcome.workersMoved == outcome.loops - 1, "seed \(seed)")
      #expect((1...outcome.loops).contains(outcome.witnesses), "seed \(seed): \(outcome)")
    }
  }

  @Test("A node that stays a member keeps its clients", arguments: stores)
  func slow(store: NodeSimOptions.Standby?) throws {
    let outcome: SilentNodeSim.Outcome = try run(.slow) { $0.store = store }
    #expect(outcome.answeredMs.allSatisfy { $0 == nil } && outcome.workersMoved == 0)
    #expect((1...outcome.loops).contains(outcome.witnesses), "\(outcome)")
  }

  @Test("Nodes of an earlier release have no answer, so clients stay, and soon stop trying others")
  func earlierRelease() throws {
    let outcome: SilentNodeSim.Outcome = try run(.frozen) { $0.sessionFaults = [.membersUntold] }
    #expect(outcome.answeredMs.allSatisfy { $0 == nil } && outcome.workersMoved == 0)
    #expect((2...3 * outcome.loops).contains(outcome.witnesses), "\(outcome)")
  }
}
