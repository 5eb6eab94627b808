internal import AloftClusterSim
internal import AloftRaft
internal import ArgumentParser

/// Simulates the replicated log without a cluster, which is a hundred times faster.
extension AloftSimCommand {
  func logOptions(_ seed: UInt64) throws -> LogWorldOptions {
    var options = LogWorldOptions()
    options.nodes = nodes ?? Int(1 + seed % 6)
    guard (1...100).contains(options.nodes) else {
      throw ValidationError("--nodes must be between 1 and 100")
    }
    (options.events, options.isTraced) = (events, self.seed != nil)
    options.faults = [logFault].compactMap(\.self)
    return options
  }
}
