internal import AloftAtomics
internal import AloftMCPCore
internal import AloftNode
internal import AloftSession
internal import Synchronization

/// The tasks of a cluster, at one of its nodes. A task is a session. The node that accepts a call
/// runs it, and the node that serves its session sees to it that it is taken over. A call goes on
/// where it is when its session moves, as it does when nodes join.
final class ClusterTasks: Sendable {
  /// Between two attempts to reach a task.
  static let pause = Duration.milliseconds(200)

  let node: Node
  let durability: SessionDurability
  weak let server: ToolServer?
  let peers: Peers
  let runs: RunSupervisor
  private let programsHandler: Mutex<(any SessionHandler)?> = Mutex(nil)
  private var others: (any SessionHandler)? { programsHandler.withLock { $0 } }
  /// Sessions of clients that are served here, of which nothing has to be done.
  private let clients = Mutex(ShardedDictionary<SessionID, Void>())

  init(of server: ToolServer, _ node: Node, _ durability: SessionDurability) {
    self.server = server
    self.node = node
    self.durability = durability
    peers = Peers(of: node)
    runs = RunSupervisor(of: server, node, peers)
  }

  var lastRunsCount: Int {
    runs.state.withLock { state in
      state.entries.values.count { entry in
        // One that is about to start counts, too.
        entry.run?.handle.isLast
          ?? (entry.facts.tool?.isResumable != true
            && (entry.summary == nil || state.core.isOwn(entry.facts.runs.runner)))
      }
    }
  }
}

extension ClusterTasks: SessionFilter {
  func passOthers(to handler: (any SessionHandler)?) { programsHandler.withLock { $0 = handler } }

  func started(_ session: Session, _ contents: Session.Contents, isNew: Bool) {
    if ClientRecord.isClient(contents.state) {
      clients.withLock { $0[session.id] = () }
    } else if TaskRecord.isTask(contents.state) {
      runs.state.withLock { $0.served[session.id] = () }
      runs.attend(to: session, contents)
    } else {
      others?.started(session, contents, isNew: isNew)
    }
  }

  func changed(_ session: Session, _ contents: Session.Contents) {
    if isTask(session) { return runs.attend(to: session, contents) }
    if !isClient(session) { others?.changed(session, contents) }
  }

  func published(_ session: Session, number: UInt64) {
    if isTask(session) {
      runs.state.withLock { $0.entries[session.id]?.facts.hasProgressed = true }
    } else if !isClient(session) {
      others?.published(session, number: number)
    }
  }

  func ended(_ session: Session, isExpired: Bool) {
    if release(session) { return runs.forget(session) }
    others?.ended(session, isExpired: isExpired)
  }

  func stopped(_ session: Session) {
    if !release(session) { others?.stopped(session) }
  }

  private func isTask(_ session: Session) -> Bool {
    runs.state.withLock { $0.served[session.id] != nil }
  }

  private func isClient(_ session: Session) -> Bool { clients.withLock { $0[session.id] != nil } }

  /// Returns whether it was one of the tool server's.
  private func release(_ session: Session) -> Bool {
    runs.state.withLock { $0.served.removeValue(forKey: session.id) != nil }
      || clients.withLock { $0.removeValue(forKey: session.id) != nil }
  }
}
