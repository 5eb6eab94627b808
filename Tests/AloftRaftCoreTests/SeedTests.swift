import AloftClusterSim
import AloftRaft
import Testing

/// Histories that seeds make up: crashes, partitions, disks that tear and fail, changes of members.
@Suite struct SeedTests {
  @Test("500 seeds, and nothing that was acknowledged is lost", arguments: 0..<10)
  func seeds(part: Int) {
    for seed in UInt64(part * 50 + 1)...UInt64(part * 50 + 50) {
      var options = LogWorldOptions()
      (options.nodes, options.events) = (1 + Int(seed % 6), 2_000)
      let result = LogWorld(seed: seed, options: options).run()
      #expect(result.violation == nil, "seed \(seed)")
    }
  }
}
