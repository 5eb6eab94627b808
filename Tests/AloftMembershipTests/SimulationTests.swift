import AloftClusterSim
import AloftMembership
import Testing

/// Whole clusters from seeds: crashes, partitions, slow and full disks, stopped processes, and
/// after each step what must always hold. `aloft-sim --seed N` replays one.
struct SimulationTests {
  private static func options(_ seed: UInt64, _ faults: Set<SeededFault> = []) -> ClusterSimOptions
  {
    var options = ClusterSimOptions()
    options.nodes = Int(1 + seed % 9)
    options.events = 3_000
    options.faults = faults
    return options
  }

  @Test("Nothing goes wrong, and all come to rest", arguments: [1...3, 4...6, 7...9])
  func sound(seeds: ClosedRange<UInt64>) {
    for seed in seeds {
      let result = ClusterSim(seed: seed, options: Self.options(seed)).run()
      #expect(result.violation == nil, "seed \(seed): \(result.violation ?? "")")
      #expect(result.events > 1_000)
    }
  }

  @Test("The same holds with more nodes than monitors", arguments: [12, 16])
  func large(nodes: Int) {
    var options = ClusterSimOptions()
    options.nodes = nodes
    options.events = 40_000
    let result = ClusterSim(seed: UInt64(nodes), options: options).run()
    #expect(result.violation == nil, "\(result.violation ?? "")")
    #expect(result.convictions > 0)
  }

  @Test("The same seed gives the same history")
  func deterministic() {
    var options = Self.options(4)
    options.isTraced = true
    let results = (0..<2).map { _ in ClusterSim(seed: 4, options: options).run() }
    #expect(results[0].trace == results[1].trace)
    #expect(results[0].trace.count > 20)
    #expect(ClusterSim(seed: 13, options: options).run().trace != results[0].trace)
  }

  @Test(
    "A fault put in is seen",
    arguments: [SeededFault.fenceUnchecked, .commitByHalf, .retryNotDeduplicated])
  func seeded(fault: SeededFault) {
    let found = (1...60).map(UInt64.init).first { seed in
      var options = Self.options(seed, [fault])
      options.nodes = 5
      let result = ClusterSim(seed: seed, options: options).run()
      return result.violation.map { !$0.hasPrefix("no rest") } ?? false
    }
    #expect(found != nil, "\(fault) goes unnoticed")
  }

  @Test("Nothing goes wrong with random hardships", arguments: [1, 2] as [UInt64])
  func hardships(seed: UInt64) {
    var options: ClusterSimOptions = ClusterSimOptions()
    (options.nodes, options.events) = (seed % 2 == 0 ? 3 : 5, 40_000)
    (options.hasHardships, options.rest) = (true, 24_000_000_000)
    options.misfortune = 20_000_000...2_000_000_000
    #expect(ClusterSim(seed: seed, options: options).run().violation == nil)
  }

  @Test("Nodes that expect each other found one cluster, whichever of them are replaced")
  func expecting() {
    for seed: UInt64 in 1...12 {
      var options: ClusterSimOptions = Self.options(seed)
      (options.nodes, options.events, options.expectsAll) = (Int(2 + seed % 4), 8_000, true)
      let violation: String? = ClusterSim(seed: seed, options: options).run().violation
      #expect(violation == nil, "seed \(seed)")
    }
  }

  @Test("More nodes than a cluster has numbers come and go, and half of them are killed")
  func churn() {
    var options: ClusterSimOptions = ClusterSimOptions()
    (options.nodes, options.forgetAfter) = (7, 500_000_000)
    let result: ClusterSimResult = ClusterSim(seed: 1, options: options).runChurn(count: 270)
    #expect(result.violation == nil)
    #expect(result.convictions >= 135)
  }

  @Test("Nodes of two versions are one cluster, whatever befalls them while they are upgraded")
  func upgrades() {
    let violations = (1...12).map(UInt64.init).compactMap { seed in
      var options = Self.options(seed)
      options.versions = .mixed
      return ClusterSim(seed: seed, options: options).run().violation.map { "\(seed): \($0)" }
    }
    #expect(violations.isEmpty, "\(violations)")
  }

  // What once was wrong with the log has its stories in AloftRaftCoreTests.
  @Test("A node that nobody tells that its life is over keeps the cluster from coming to rest")
  func overUntold() {
    let seeds = (41...120).map(UInt64.init)
    let wrong = seeds.first { seed in
      var options = Self.options(seed, [.overUntold])
      options.nodes = 5
      return ClusterSim(seed: seed, options: options).run().violation?.hasPrefix("no rest") == true
    }
    #expect(wrong != nil)
  }

  // From 3,000 histories of which 20 didn't come to rest, for each of the reasons.
  @Test("Histories that went wrong once", arguments: [39, 233, 628, 695, 1451, 3050] as [UInt64])
  func former(seed: UInt64) {
    var options = ClusterSimOptions()
    options.nodes = Int(1 + seed % 9)
    let result = ClusterSim(seed: seed, options: options).run()
    #expect(result.violation == nil, "\(result.violation ?? "")")
  }
}
