import Aloft
import AloftCluster
import AloftMembership
import AloftNode
import AloftOperations
import AloftSystem
import ArgumentParser
import Synchronization

/// A node as a process, from its start, when it already answers requests about its state, to its
/// end.
final class NodeProcess: Sendable {
  private let options: RunOptions
  private let log: Log
  private let manager: ServiceManager
  private let signals: Signals
  /// The node's runtime.
  private let runtime: Runtime
  private let control: ControlServer
  private let sessionHTTP: SessionHTTPServer?
  private let place = NodePlace()
  private let journal = Journal()
  /// The reason if it has ended by itself, for the exit status.
  private let end = Mutex<String?>(nil)
  private let connections: ConnectionBudget
  private let owesReload = Atomic<Bool>(false)

  /// Whether this process runs a node.
  static let hasBegun = Atomic<Bool>(false)

  init(_ options: RunOptions, _ signals: Signals) throws {
    self.options = options
    log = options.log
    Self.hasBegun.store(true, ordering: .relaxed)
    connections = try ConnectionBudget(
      clients: options.node.clientsMax, loops: options.loops, servesHTTP: options.sessionHTTP != nil
    )
    manager = try ServiceManager()
    self.signals = signals
    runtime = try Runtime(.init(eventLoops: options.loops, connectionsMax: connections.node))
    control = try ControlServer(connectionsMax: connections.control)
    sessionHTTP = try options.sessionHTTP.map { [connections] in
      try SessionHTTPServer($0, loops: options.loops, connectionsMax: connections.http)
    }
    for case let watched? in [runtime, control.runtime, sessionHTTP?.runtime] {
      watched.logStalls { [log] in
        log.write(.warning, "an event loop is stalled", [("stall", "\($0)")])
      }
      watched.logLimits { [log] in log.write(.warning, "a limit was enforced", [("limit", $0)]) }
    }
  }

  /// Has the process end when the node takes too long to stop.
  func limitTimeToStop() { signals.onLate { [self] in leaveNow() } }

  /// - Parameter joined: called when the node has become a member.
  func run(joined: @Sendable (Node) -> Void = { _ in }) async throws {
    do {
      let operations = control.operations(runtime, place, journal)
      let handler = ControlHandler(options.node.name, place, signals, options, operations)
      try await control.open(options, operations, handler, manager)
      if let url: String = try await sessionHTTP?.open(place, log) {
        Output.addresses.say("sessions over HTTP at \(url)")
      }
      for notice in options.notices { log.write(.notice, notice) }
      if connections.isShort {
        log.write(
          .notice, "the descriptor limit is low: raise it (`ulimit -Hn`)",
          [
            ("connectionsMax", "\(connections.node)"),
            ("descriptorsWanted", "\(connections.descriptorsWanted)"),
          ])
      }
      for warning in options.secrets.warnings { log.write(.warning, warning) }
      if options.node.store == nil {
        for done in DataDirectory.repair(options.node.data) { log.write(.notice, done) }
      }
      try await live(joined)
    } catch {
      await finish(nil)
      // It was told to stop before it had begun.
      if signals.isStopping, end.withLock({ $0 }) == nil { return }
      throw reported(end.withLock { $0 }.map { UserError($0) } ?? error)
    }
    if let reason = end.withLock({ $0 }) { throw reported(UserError(reason)) }
  }

  private func live(_ joined: @Sendable (Node) -> Void) async throws {
    manager.reportJoining(within: options.joinLimit)
    let isPrepared: Bool = DataDirectory.isKnown(options.node.data)
    let joining = Task {
      var node: NodeOptions = options.node
      node.onOverload = { [log] in log.write($0) }
      node.onDiskSpace = { [log] in log.write($0) }
      node.onLinkNews = { [log] in log.write($0) }
      node.onVersions = { [log] in log.write(.info, $0, $1) }
      return try await runtime.join(node, within: options.joinLimit) { [self] in
        happened($0)
      } prepare: {
        $0.expectHandlers(false)
      }
    }
    let serving = Task {
      await serve()
      joining.cancel()
    }
    let node: Node
    do {
      node = try await joining.value
    } catch {
      serving.cancel()
      throw error
    }
    place.set(node)
    joined(node)
    if node.isFounder, options.node.store != nil {
      log.write(.notice, "founded a new cluster in the store")
    } else if node.isFounder, isPrepared {
      log.write(.notice, "founded a new cluster, for which its data directory was prepared")
    } else if node.isFounder, options.node.founding != .asked, options.node.expectedNodes == nil {
      log.write(
        .notice,
        "founded a new cluster, because there are no seeds: confirm that with --found, or "
          + "give --seeds"
      )
    }
    if owesReload.load(ordering: .acquiring) { await reload(node) }
    // For a script that waits for the start: all services are available now.
    Output.addresses.say("member \(Terminal.word(node.name)) at \(await node.address)")
    if let door = await node.sessionAddress { Output.addresses.say("sessions at \(door)") }
    manager.notify("READY=1")
    let attending = Task { await manager.attend(node, runtime) }
    await serving.value
    attending.cancel()
    await finish(node)
  }

  private func happened(_ event: Node.Event) {
    journal.note(event)
    if event == .accepting(false), signals.isLeaving.load(ordering: .sequentiallyConsistent) {
      return log.write(.notice, "not accepting any more: the node leaves")
    }
    if event == .accepting(false), let node: Node = place.node {
      Task { [log] in
        guard let ailment: String = await node.status()?.ailment else { return }
        log.write(.error, "the node has given up its work until a fault passes", [("why", ailment)])
      }
    }
    let hasStore: Bool = options.node.store != nil
    guard case .stopped(let reason) = event else { return log.write(event, hasStore: hasStore) }
    if reason == ClusterEnd.left.text {
      log.write(.notice, "left the cluster for good")
    } else {
      log.write(event, hasStore: hasStore)
      end.withLock { $0 = reason }
      place.end(reason)
    }
    signals.ended()
  }

  /// Runs until the node has to stop.
  private func serve() async {
    for await request in signals.requests {
      if request == .stop { return }
      if request == .leave {
        Task { await leaveAndStop() }
        continue
      }
      guard let node = place.node else {
        owesReload.store(true, ordering: .releasing)
        continue
      }
      await reload(node)
    }
  }

  /// If it can't leave in time, it stops as a member. Service managers usually wait for 30 s.
  private func leaveAndStop() async {
    signals.isLeaving.store(true, ordering: .sequentiallyConsistent)
    do {
      // With a store, nothing but a moment of waiting depends on it.
      try await place.node?.leave(within: .seconds(options.node.store == nil ? 20 : 5))
    } catch {
      log.write(.warning, "it stops without having left the cluster", [("why", "\(error)")])
    }
    signals.stop()
  }

  private func reload(_ node: Node) async {
    manager.reportReloading()
    do {
      try await options.reload(node)
      log.write(.notice, "keys and certificates have been read again")
    } catch {
      log.write(.error, "keys and certificates were not read again", [("why", "\(error)")])
    }
    manager.notify("READY=1")
  }

  // MARK: The end

  private func finish(_ node: Node?) async {
    if end.withLock({ $0 }) == nil { place.stop() }
    manager.notify("STOPPING=1")
    await sessionHTTP?.close()
    await node?.shutdown()
    await runtime.shutdown(within: .milliseconds(200))
    await control.close()
  }

  /// Ends at once, because a disk, a client or a busy machine delays the end. Everything that was
  /// acknowledged is on disk, as if the process had been killed.
  private func leaveNow() {
    control.removeFiles()
    let reason = end.withLock { $0 }
    if let reason, reported(UserError(reason)) is UserError { Output.error.say("Error: \(reason)") }
    Output.standard.flush(milliseconds: 50)
    Output.error.flush(milliseconds: 50)
    _exit(reason == nil ? 0 : EXIT_FAILURE)
  }

  /// Without a line for people if the log is in a format for machines.
  private func reported(_ error: any Error) -> any Error {
    guard log.format == .json else { return error }
    log.write(.critical, "it ends", [("why", "\(error)")])
    return ExitCode.failure
  }
}
