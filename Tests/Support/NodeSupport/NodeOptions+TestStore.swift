import AloftNode
import Glibc
import TestSupport

// AloftSessionClientTests has a link to this file.
extension NodeOptions {
  /// These options; in a run with a store, the same for that. A run that has the machine to itself
  /// sets `ALOFT_STANDARD_TIMING`, and gets the timing of users in place of the relaxed one.
  package var forThisRun: NodeOptions {
    var options: NodeOptions = self
    if timing == .relaxed, getenv("ALOFT_STANDARD_TIMING") != nil { options.timing = .standard }
    guard let testStore else { return options }
    (options.store, options.data, options.seeds) = (testStore, "", [])
    (options.cluster, options.isStoreReplicated) = (testSchema(data: data), true)
    return options
  }
}

extension Node.Member {
  /// Whether it has its part in the cluster: a vote, or with a store slots.
  package var isEstablished: Bool { testStore == nil ? isVoter : slots > 0 }
}
