import AloftAtomics
package import AloftEngine
package import AloftLinks
package import AloftLog
package import AloftMembership

/// A node's part on the program loop: the program's messages, calls and names, its callbacks, and
/// the sockets of session clients. The rest of the node is a `ClusterNode` on the home loop.
///
/// Every call must be made on the program loop, where all callbacks are called. It is retained
/// until the node has stopped, or the loop has ended.
@safe
package final class NodeEndpoint: @unchecked Sendable {
  // @unchecked: the home loop only passes it back to the program loop.
  /// What the home loop has last published of the membership.
  package struct View: Sendable {
    package var identity: NodeIdentity = .init(
      cluster: 0, id: NodeID(rawValue: 0), incarnation: Incarnation(rawValue: 0))
    package var state: ClusterState = .init()
    package var isFounder: Bool = false
    var isMember: Bool = false
    var hasStore: Bool = false
  }

  package let loops: NodeLoops
  package let loop: EventLoop
  package internal(set) var view: View = .init()
  package var onEvent: ((NodeEvent) -> Void)?
  /// A call from another node; answer it with `answer` or `refuse`.
  package var onCall: ((NodeCall, UnsafeRawBufferPointer) -> Void)?
  /// The caller no longer waits for the answer.
  package var onCancelled: ((NodeCall) -> Void)?
  /// Called once, as the last of all callbacks: with true when the node has stopped and its
  /// directory is free, and with false if the loop ends before that.
  package var onEnd: ((_ hasStopped: Bool) -> Void)?
  /// Handles calls and makes them; retained until the node has stopped.
  package var callTaker: CallTaker? {
    didSet { links.setCallTaker(callTaker) }
  }
  /// Handles messages on the application's channels; retained until the node has stopped.
  package var channelTaker: (any ChannelTaker)?
  /// Handlers of channels may still be set, so acknowledged messages wait for them.
  package var awaitsHandlers: Bool = false { didSet { links.offerWithheld() } }

  /// The program's streams of the node's links.
  package private(set) var links: LinkTable!
  private(set) var proxy: LinkProxy!
  let names: RemoteNames
  /// The listener for session clients, if the node has one.
  package let clients: ClientSockets?
  package private(set) var sessionHandler: SessionHandlerFeed?
  package private(set) var formerEntityCalls: FormerEntityCalls!
  private(set) lazy var farewell: Farewell = .init(of: self)
  private(set) lazy var departingPeers: DepartingPeers = .init(of: self)
  let queueMax: UInt32
  /// By number of a node, the mailbox for messages to it.
  var gateways: [NodeID: NodeGateway] = [:]
  var prefixes: MailboxPrefixes = .init()
  var deferredPosts: [ObjectIdentifier: DeferredPosts] = [:]
  var mailboxCalls: [ObjectIdentifier: MailboxCalls] = [:]
  var remoteMonitors: [ObjectIdentifier: RemoteMonitors] = [:]
  var linkCount: UInt = 0
  var tickTimer: TimerID?
  /// The shutdown is in the phases that wait for all draining mailboxes, so that of a gateway must
  /// not wait for the end of its link.
  private(set) var awaitsWorkers: Bool = false
  /// The links have ended. The node may still be closing its files.
  package private(set) var isStopped: Bool = false
  /// Behind a pointer, because a class's variable would be checked for exclusivity at each message.
  let counts: UnsafeMutablePointer<NodeStatistics>

  /// A `ClusterNode` has to be made for the endpoint before the loop's turn goes on. If that
  /// fails, the caller calls `abandon`.
  /// - Parameter clientListener: an unused number of the runtime's listeners, for session clients.
  package init(
    _ options: NodeOptions, on loops: NodeLoops, names: Names, clientListener: UInt16?
  ) throws(NodeError) {
    try options.check()
    (self.loops, loop, queueMax) = (loops, loops.program, options.queueMax)
    clients = try ClientSockets(options, on: loops)
    self.names = try RemoteNames(names, loop)
    unsafe counts = .allocate(capacity: 1)
    unsafe counts.initialize(to: NodeStatistics())
    self.names.node = self
    do throws(NodeError) {
      links = try options.makeLinks(forProgram: true, on: loop, client: self)
      if let address: SocketAddress = options.sessionListen, let clientListener {
        try clients?.listen(on: address, listener: clientListener)
      }
    } catch {
      self.names.detach()
      throw error
    }
    proxy = LinkProxy(links, by: loops.programLane.toHome)
    formerEntityCalls = FormerEntityCalls(of: self)
    loop.shutdown.node = self
  }

  deinit { unsafe counts.deallocate() }

  /// Starts a node whose two parts are on real threads, and blocks while it opens its directory.
  /// No event reaches the endpoint before the caller has returned to the loop.
  package static func start(
    _ options: NodeOptions, on loops: NodeLoops, names: Names, clientListener: UInt16?
  ) throws -> (endpoint: NodeEndpoint, node: ClusterNode, start: ClusterNode.Start) {
    let activity: LoopCall = loops.program.activity.call
    loops.program.activity.begin(LoopCall(.nodeStart))
    defer { loops.program.activity.begin(activity) }
    if loops.program.isShuttingDown { throw AloftError.runtimeClosed }
    let endpoint = try NodeEndpoint(
      options, on: loops, names: names, clientListener: clientListener)
    do {
      let (node, start): (ClusterNode, ClusterNode.Start) = try loops.ask {
        let node = try ClusterNode(options, for: endpoint)
        let start = ClusterNode.Start(
          address: node.address, isFounder: node.isFounder, relay: node.sessions.relay)
        return (node, start)
      }
      return (endpoint, node, start)
    } catch {
      endpoint.abandon()
      throw error
    }
  }

  package var statistics: NodeStatistics { unsafe counts.pointee }

  /// The node has a new identity, which the other nodes are told at this moment.
  func keep(_ identity: NodeIdentity) {
    farewell.noteOwn(identity.incarnation)
    proxy.setIdentity(id: identity.id, incarnation: identity.incarnation)
    for peer in links.linkedPeers { greet(peer) }
  }

  /// Replaces the handler of the sessions that this node serves. The former one gets `stopped` for
  /// all of them before this returns. The new one begins when the home loop gets to it.
  package func serveSessions(of relay: SessionRelay, by handler: SessionHandlerFeed.Handler?) {
    // The former handler may itself set another one meanwhile.
    while let former: SessionHandlerFeed = sessionHandler {
      former.close()
      if sessionHandler === former { sessionHandler = nil }
    }
    guard !isStopped else { return }
    let feed: SessionHandlerFeed? = handler.map { SessionHandlerFeed(relay, $0) }
    sessionHandler = feed
    loops.send { relay.sessions?.serve(feed) }
  }

  // MARK: The end

  /// The node couldn't be made.
  package func abandon() {
    end()
    finish(hasStopped: true)
  }

  /// The links end: reports all that is unfinished.
  func end() {
    guard !exchange(&isStopped, with: true) else { return }
    if let timer: TimerID = tickTimer.take() { loop.timers.cancel(timer) }
    names.detach()
    clients?.stop()
    farewell.giveUp()
    prefixes.releaseAll()
    proxy.stop()
  }

  /// The node's directory is free. The handler gets its last stops a part in each turn.
  func didStop() {
    guard sessionHandler?.closeSome() == true else { return finish(hasStopped: true) }
    loop.scheduler.endTurnEarly()
    loop.executeUnrefused { self.didStop() }
  }

  private func finish(hasStopped: Bool) {
    if loop.shutdown.node === self { loop.shutdown.node = nil }
    (onEvent, onCancelled, sessionHandler) = (nil, nil, nil)
    unsafe onCall = nil
    onEnd.take()?(hasStopped)
    (callTaker, channelTaker) = (nil, nil)
  }
}

extension NodeEndpoint: DepartingNode {
  package func acceptedCalls() -> any AcceptedWork { AcceptedCalls(links) }

  package func refuseMailboxMessages() -> (any AcceptedWork)? {
    awaitsWorkers = true
    for gateway in gateways.values { gateway.releaseMonitors() }
    return MailboxRefusal(of: self)
  }

  /// The `NodeDeparture` on the home loop leads the way.
  package func depart(within milliseconds: UInt64) -> UInt64 {
    awaitsWorkers = false
    return NodeDeparture.stopMs
  }

  package func loopEnds() {
    loop.shutdown.noteCutOff(\.nodes)
    end()
    sessionHandler?.close()
    finish(hasStopped: false)
  }
}
