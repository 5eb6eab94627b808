import AloftAtomics
import AloftClientCore
package import AloftSession

/// Describes, lists, changes and deletes topics. Made for one call, on a node's home loop. Each
/// answer comes once, possibly at once.
package struct TopicAdministration {
  /// A topic's description, and the cursor behind its last event.
  package typealias Described = (description: TopicDescription, cursor: TopicCursor)

  private let topics: NodeTopics
  private let census: CensusTaker
  private let owner: SessionOwner
  private let requests: RequestDispatcher
  private let scheduler: SessionScheduler
  private let milliseconds: UInt32

  /// - Parameter milliseconds: how long each step may take.
  package init(_ sessions: ClusterSessions, milliseconds: UInt32) {
    self.milliseconds = milliseconds
    topics = sessions.topics
    census = sessions.census
    owner = sessions.owner
    requests = sessions.requests
    scheduler = sessions.scheduler
  }

  private var deadline: UInt64 { scheduler.deadline(inMs: milliseconds) }

  /// This neither creates the topic nor counts as use.
  package func describe(_ spec: TopicSpec, _ answer: @escaping (SessionOutcome, Described?) -> Void)
  {
    topics.find(.description, of: spec, deadline: deadline) { outcome, found in
      guard let found, let description = TopicDescription(found.view) else {
        return answer(outcome.isDone ? SessionOutcome(.uncertain) : outcome, nil)
      }
      answer(outcome, (description, found.bounds.latest))
    }
  }

  /// Passes the topics whose names begin with `prefix`, page by page and in no order, and then
  /// calls `answer`.
  package func list(
    prefix: String, after last: SessionID? = nil, page: @escaping ([Described]) -> Void,
    _ answer: @escaping (SessionOutcome) -> Void
  ) {
    let countMax: Int = SessionClientCore.pageMax
    whenAvailable(else: answer) { keys in
      census.list(.allTopics, after: last, max: countMax, deadline: deadline) {
        outcome, ids in
        guard outcome.isDone, !ids.isEmpty else { return answer(outcome) }
        describe(ids, keys) { outcome, found in
          guard outcome.isDone else { return answer(outcome) }
          page(found.filter { $0.description.name.utf8.starts(with: prefix.utf8) })
          guard ids.count == countMax else { return answer(outcome) }
          // A page may have been answered at once, and the loop has other work.
          let next = Promise<Bool>(ended: false) { isRunning in
            guard isRunning else { return answer(topics.unavailable) }
            list(prefix: prefix, after: ids.last, page: page, answer)
          }
          scheduler.after(milliseconds: 0) { next.complete(true) }
        }
      }
    }
  }

  private func describe(
    _ ids: [SessionID], _ keys: SessionKeys,
    _ answer: @escaping (SessionOutcome, [Described]) -> Void
  ) {
    var (missing, result): (Int, SessionOutcome) = (ids.count, SessionOutcome(.done))
    var found: [Described] = []
    let query: SessionQuery = .topic(.description, proofs: .latest)
    for id in ids {
      requests.query(query, id, .anyone, deadline: deadline) { outcome, view in
        if let view, let description = TopicDescription(view) {
          let name: [UInt8] = TopicName.prefix + description.name.utf8
          let address: TopicAddress = topics.address(named: name, keys)
          found.append((description, topics.bounds(from: query, outcome, view, at: address).latest))
        } else if !outcome.code.isAbsent {
          result = outcome.isDone ? SessionOutcome(.uncertain) : outcome
        }
        missing -= 1
        if missing == 0 { answer(result, found) }
      }
    }
  }

  /// Creates the topic first if there is none.
  package func configure(
    _ spec: TopicSpec, _ configuration: TopicConfiguration, until given: UInt64? = nil,
    _ answer: @escaping (SessionOutcome) -> Void
  ) {
    let deadline: UInt64 = given ?? deadline
    whenAvailable(else: answer) { keys in
      let address: TopicAddress = topics.address(of: spec, keys)
      write(configuration.operation, to: address, deadline: deadline) { outcome in
        guard outcome.code.isAbsent else { return answer(outcome) }
        topics.create(spec, at: address, deadline: deadline) { refusal in
          if let refusal { return answer(refusal) }
          configure(spec, configuration, until: deadline, answer)
        }
      }
    }
  }

  /// The outcome is `unknown` or `closed` if there is no such topic.
  package func delete(_ spec: TopicSpec, _ answer: @escaping (SessionOutcome) -> Void) {
    whenAvailable(else: answer) { keys in
      write(.close, to: topics.address(of: spec, keys), deadline: deadline, answer)
    }
  }

  /// Ends the streams of the topic that run while a session of this principal does.
  package func endStreams(
    of principal: @escaping (SessionKeys) -> Principal, in spec: TopicSpec,
    _ answer: @escaping (SessionOutcome) -> Void
  ) {
    whenAvailable(else: answer) { keys in
      let write = TopicWrite([StreamRevocation(keys).event(for: principal(keys))])
      topics.publish(write, to: spec, milliseconds: milliseconds) { outcome, _ in answer(outcome) }
    }
  }

  private func whenAvailable(
    else refuse: @escaping (SessionOutcome) -> Void, _ body: @escaping (SessionKeys) -> Void
  ) {
    topics.whenAvailable(deadline: deadline) { keys in
      guard let keys else { return refuse(topics.unavailable) }
      body(keys)
    }
  }

  private func write(
    _ operation: SessionOperation, to address: TopicAddress, deadline: UInt64,
    _ answer: @escaping (SessionOutcome) -> Void
  ) {
    let request = SessionRequest(id: address.id, principal: .anyone, operation: operation)
    requests.writeInOrder(request, deadline: deadline, answer)
  }
}
