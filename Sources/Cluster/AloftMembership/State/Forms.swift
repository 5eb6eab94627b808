/// The forms in which nodes write entries, snapshots and messages for each other.
///
/// Each node reads all forms up to its newest. The cluster writes the newest that all members read:
/// `ClusterState.forms`. So nodes of neighbouring versions are one cluster, and a new form is first
/// written when the last node of the older version has been replaced.
package enum Forms {
  /// Every log begins in this one, whose members report neither a format version nor a lease.
  package static let first: UInt8 = 1
  /// The state has a ``ServiceHistory``, and sessions have new operations.
  package static let extended: UInt8 = 4
  /// The state knows when its store has lost commits, and sessions' entries have a time.
  package static let timed: UInt8 = 5
  /// Sessions forget their quiet writers, and only memory limits their number.
  package static let compact: UInt8 = 6
  /// Entities have outboxes, and keep all keys.
  package static let messaging: UInt8 = 7
  /// Every key has a fingerprint of its write, and typed values may have a version.
  package static let exact: UInt8 = 8
  /// Entities' messages have IDs from which those of effects derive, and effects have labels.
  package static let causal: UInt8 = 9
  /// The previous release's newest. Earlier ones are read, and raised before anything is served.
  package static let oldestServed: UInt8 = exact
  package static let newest: UInt8 = causal
}

/// How long an incarnation of a node goes on accepting requests without a majority, in
/// milliseconds.
package struct LeaseTerm: Hashable, Sendable {
  package var life: Incarnation
  package var milliseconds: UInt32

  package init(life: Incarnation, milliseconds: UInt32) {
    self.life = life
    self.milliseconds = milliseconds
  }
}

extension ClusterState {
  /// From now on newer forms are written, provided that the members are still those of epoch
  /// `base`, all of which read them.
  ///
  /// A node that reads form 1 alone may have been admitted just before. It can't read this entry,
  /// and counts it as malformed. So where the entry has no effect, it is counted in the same way.
  mutating func raise(
    to form: UInt8, base: Epoch, _ leases: [LeaseTerm], index: UInt64
  ) -> CommandResult {
    guard base == epoch, form > forms else {
      if forms == Forms.first { malformed += 1 }
      refusals += 1
      return .refused(.staleBase)
    }
    forms = form
    for lease in leases {
      guard let position = members.firstIndex(where: { $0.incarnation == lease.life }) else {
        continue
      }
      members[position].description.forms = form
      members[position].description.leaseMs = lease.milliseconds
    }
    epoch = Epoch(rawValue: index)
    return .done
  }
}

/// The part of a node that reads an entry of the log.
package enum LogEntryOwner: Hashable, Sendable {
  case cluster
  case sessions
  /// Written by a later version. A node that skipped it would have another state than the others,
  /// so it has to stop.
  case unknown(UInt8)

  /// - Parameter kind: the entry's first byte; nil for an empty entry, which has no effect.
  package init(kind: UInt8?) {
    switch kind {
    case LogEntryKind.cluster?: self = .cluster
    case LogEntryKind.session?, LogEntryKind.sessionSecret?, nil: self = .sessions
    case let kind?: self = .unknown(kind)
    }
  }

  /// The reason why a node stops that has reached an entry which it can't read.
  package static func unreadable(index: UInt64) -> String {
    "entry \(index) of the log was written by a later version, which this node can't read: run the "
      + "version of the other nodes, on the same data directory"
  }
}
