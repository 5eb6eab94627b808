internal import AloftClusterSim
internal import AloftNodeSim
internal import AloftSession
internal import ArgumentParser

/// Simulates whole nodes, with sessions and clients.
extension AloftSimCommand {
  /// Three and four nodes are the most common sizes.
  private static let sizes: [Int] = [3, 4, 3, 5, 3, 2, 4, 3, 1]

  /// Faults that the simulator of membership makes by itself are simulated there, without sessions.
  func runsWholeNodes() throws -> Bool {
    if departures || overload || fairness || queueStory != nil { return true }
    if entities || bank || shop || overdueWrites { return true }
    guard badLink == nil || sessions > 0 && nodes ?? 3 >= 3 else {
      throw ValidationError("--bad-link needs three nodes or more, and sessions: add --sessions 20")
    }
    guard sessions > 0 || refusal == nil else {
      throw ValidationError("--refusal needs sessions: add --sessions 20")
    }
    guard sessions > 0 || congestion == nil else {
      throw ValidationError("--congestion needs sessions: add --sessions 20")
    }
    guard sessions > 0 || !store else {
      throw ValidationError("--store needs sessions: add --sessions 20")
    }
    guard sessions > 0 || !cutOff else {
      throw ValidationError("--cut-off needs sessions: add --sessions 20")
    }
    return sessions > 0 && fault.map(NodeSimOptions.canSeed) != false
  }

  func runWholeNodes(_ seed: UInt64) throws -> NodeSimResult {
    let options: NodeSimOptions = try nodeOptions(seed)
    if cutOff { return CutOffSim(seed: seed, options: options).run() }
    if let badLink {
      return BadLinkSim(seed: seed, options: options, fault: badLink, killsThird: failover).run()
    }
    if overload { return OverloadSim(seed: seed, options: options).run() }
    if fairness { return FairnessSim(seed: seed, options: options).run() }
    if let queueStory { return QueueSim(seed: seed, options: options, story: queueStory).run() }
    if entities { return EntitySim(seed: seed, options: options).run() }
    if bank { return BankSim(seed: seed, options: options).run() }
    if shop { return ShopSim(seed: seed, options: options).run() }
    if let refusal { return RefusalSim(seed: seed, options: options, refusal: refusal).run() }
    if let congestion {
      return CongestionSim(seed: seed, options: options, story: congestion).run()
    }
    if overdueWrites { return OverdueWritesSim(seed: seed, options: options).run() }
    guard departures else { return NodeSim(seed: seed, options: options).run() }
    return DepartureSim(seed: seed, options: options, fault: departureFault).run()
  }

  func nodeOptions(_ seed: UInt64) throws -> NodeSimOptions {
    let checked: ClusterSimOptions = try options(seed)
    var options = NodeSimOptions()
    options.nodes = nodes ?? Self.sizes[Int(seed % UInt64(Self.sizes.count))]
    if badLink != nil { options.nodes = max(3, options.nodes) }
    if store { options.store = seed % 2 == 0 ? .synchronous : .asynchronous }
    (options.sessions, options.clients, options.durationMs) = (sessions, clients, events / 2)
    (options.holders, options.hasMoves) = (Int(holders), moves)
    (options.hasKeyedWrites, options.hasTornMarks) = (keys, tornMarks)
    (options.writeWaitMaxMs, options.hasLongQueues) = (writeWaitMax, longQueues)
    options.hasPrefixToken = prefixToken
    options.hasFrontNode = options.nodes > 2 && seed % (moves ? 2 : 5) == 0
    (options.delay, options.hasHardships) = (checked.delay, hardships)
    (options.faults, options.isTraced) = (checked.faults, checked.isTraced)
    options.sessionFaults = Set([sessionFault].compactMap(\.self))
    return options
  }
}
