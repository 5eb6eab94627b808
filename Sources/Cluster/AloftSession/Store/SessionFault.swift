/// Faults that tests can inject, to see that they are detected.
package enum SessionFault: String, Hashable, CaseIterable, Sendable {
  /// A session ends although a connection is attached to it.
  case expiredWhileAttached
  /// The expected version isn't checked.
  case versionUnchecked
  /// A repeated write is done again.
  case retryNotDeduplicated
  /// Operations on slots that their owner has lost are applied.
  case fenceUnchecked
  /// An acknowledgement deletes one event too many.
  case outboxTrimmedTooFar
  /// A new owner doesn't wait for the end of the former one's lease.
  case servedTooEarly
  /// The time that a forwarded request has left comes from two readings of the clock.
  case clockReadTwice
  /// The router repeats a write as if it were a new one.
  case repetitionUnmarked
  /// After a lock's time-out, a node closes its connection to the database before it has another.
  case lockClosesConnection
  /// A reader's position counts as the future although the owner may be behind the log.
  case positionUnconfirmed
  /// A reader isn't told of its session's end if the name has been taken again.
  case endUntold
  /// A simulated disk gets the log's mark without its checksum, as from earlier releases.
  case markUnchecked
  /// A node's pongs name no members, as those of earlier releases.
  case membersUntold
  /// Lost reports of service count as lost changes of the cluster.
  case reportsAreChanges
  /// A database's refusal, which any node would get, counts as a stall of the node that gets it.
  case refusalsAreStalls
  /// A full window of entries is sent again after two seconds, and the leader logs each copy.
  case entriesRepeated
  /// A node's queues are bounded by size alone.
  case queuesUnbounded
  /// An owner has one queue for all principals.
  case sharesUnequal
  /// An owner's entries are as large as they may be, however long they take.
  case entriesUnsized
  /// A write's wait doesn't count in later queues.
  case agesForgotten
  /// A client has one window for reads and writes.
  case windowShared
  /// A node doesn't read a connection whose next write has to wait.
  case writesUnparked
  /// A node doesn't count the refusals that its clients report.
  case refusalsUncounted
  /// A write enters the log while a loan is out.
  case writtenWithoutRecall
  /// A session is lent while a write is in flight.
  case lentDuringWrite
  /// A holder keeps its copy when it writes.
  case copyOutlivesWrite
  /// A holder's write returns a later loan than the one that it names.
  case writeReturnsAnyLoan
  /// So does the answer to a recall.
  case answerReturnsAnyLoan
  /// A broken link ends the loans of its node.
  case linkEndsLoans
  /// A holder keeps a slot's copies when it confirms the slot's move.
  case copiesOutliveMove
  /// A holder takes the loan of a former owner.
  case formerOwnerLends
  /// A node borrows although new owners don't wait for it, because it has never had slots.
  case holderNotAwaited
  /// A timed loan ends at its time, without a recall.
  case timeEndsLoan
  /// The time of a timed loan counts as idle time.
  case loanIsNoUse
  /// A node joins with one of its three connections to the database.
  case connectionsUnsecured
  /// A starting node keeps the connections that it has got while it waits for the others.
  case partialSetKept
  /// Heartbeats vouch for a link's data connection.
  case heartbeatsVouch
  /// A link that replaces a stalled one counts as sound at once.
  case replacementUnproven
  /// A late tick begins all suspicions anew.
  case delayRestartsSuspicion
  /// A follower on a store counts links that have fallen silent when it compares with the leader.
  case deadLinksCount
  /// An entity's worker goes on, and saves, when another node serves the entity.
  case entitiesUnfenced
  /// An entity forgets which messages it has handled, although their sender hasn't answered.
  case messagesRepeated
  /// An entity's effect gets another ID in each attempt.
  case effectsRenamed
  /// An owner doesn't log the last use of a dormant session.
  case usesUnmarked
  /// A leader on a store renews leases only when its commits return.
  case leasesAwaitCommits
  /// A leader on a store doesn't wait for the end of another leader's grace period.
  case graceIgnored
  /// A client refuses all overdue writes at once, however many they are.
  case refusalsUnpaced
}
