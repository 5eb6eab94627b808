public import Aloft
public import AloftNode
internal import AloftRuntimeService
public import Logging
public import ServiceLifecycle

/// A cluster's node in a service group. It logs the cluster's events, and errors that the program
/// doesn't catch, unless the runtime has an `onUncaughtError`. At a graceful shutdown the node's
/// slots move to the others before it stops. When the node ends by itself, for example because its
/// disk fails, the service ends with that error, so that the group can be started elsewhere.
///
/// ```swift
/// let cluster = try await NodeService(joining: options, on: runtime, logger: logger)
/// let group = ServiceGroup(
///   services: [RuntimeService(runtime), cluster, api], gracefulShutdownSignals: [.sigterm],
///   logger: logger)
/// ```
/// Beside a running `RuntimeService`, the node ends as a phase of the runtime's shutdown, so that
/// requests in flight keep their sessions. The time of its ``Ending`` comes on top of that limit.
/// The service returns before that, because its group tells the runtime's service only then.
public struct NodeService: Service {
  /// What a graceful shutdown does with the node.
  public enum Ending: Sendable, Hashable {
    /// Stops at once: the others consider it dead until it rejoins.
    case stop
    /// Moves its slots to the others, within this time, and stops. It remains a member, and gets
    /// its share again when it rejoins. For a restart.
    case drain(within: Duration)
    /// Leaves the cluster for good. To make a cluster smaller.
    case leave(within: Duration)
  }

  /// The node, which may be used once the service exists.
  public let node: Node
  private let ending: Ending
  private let waitsForRuntime: Bool
  private let logger: Logger
  private let stopped: AsyncStream<String>

  /// Joins the cluster.
  /// - Parameters:
  ///   - waitsForRuntime: whether the node stays until a running `RuntimeService` shuts down, or
  ///     another node joins on the runtime. Pass false if the runtime outlives this service's
  ///     group: the node then ends before the service returns.
  ///   - onEvent: as for `Runtime.join`: called on the node's event loop; must not block.
  /// - Throws: `NodeFailure`, as `Runtime.join` does.
  public init(
    joining options: NodeOptions, on runtime: Runtime, within limit: Duration = .seconds(30),
    ending: Ending = .drain(within: .seconds(20)), waitsForRuntime: Bool = true, logger: Logger,
    onEvent: @escaping @Sendable (Node.Event) -> Void = { _ in }
  ) async throws {
    var named = logger
    named[metadataKey: "node"] = .string(options.name)
    self.logger = named
    self.ending = ending
    self.waitsForRuntime = waitsForRuntime
    let (stream, stops) = AsyncStream.makeStream(of: String.self)
    stopped = stream
    runtime.logUncaughtErrors(to: logger)
    let hasStore: Bool = options.store != nil
    var options: NodeOptions = options
    options.onVersions = { [named] message, particulars in
      let fields = [String: String](uniqueKeysWithValues: particulars)
      named.info("\(message)", metadata: fields.mapValues(Logger.MetadataValue.string))
    }
    node = try await runtime.join(options, within: limit) { [named] event in
      named.log(event, hasStore: hasStore)
      if case .stopped(let reason) = event {
        stops.yield(reason)
        stops.finish()
      }
      onEvent(event)
    }
  }

  public func run() async throws {
    let returning = Task { await takeSlotsAgain() }
    let end = SharedTask {
      returning.cancel()
      await self.end()
    }
    await node.endWithRuntime(within: endingLimit) { end.start() }
    let reason: String?
    do {
      reason = try await endOfItself()
      returning.cancel()
    } catch {
      returning.cancel()
      await node.shutdownAtOnce()
      throw error
    }
    if let reason, !end.hasStarted {
      await node.shutdown()
      throw NodeStopped(reason: reason)
    }
    if node.runtime.isShuttingDown {
      // The runtime's shutdown has come first, and ends the node in its turn.
      if reason != nil { try await gracefulShutdown() }
      await node.runtime.loopsEnd()
      return await node.shutdown()
    }
    guard waitsForRuntime, node.runtime.service.isRunning else { return await end.wait() }
    logger.info("the node stays until the runtime shuts down")
    node.runtime.service.postponeNodeEnd(
      .init(graceful: { await end.wait() }, immediate: { await node.shutdownAtOnce() }))
  }

  private var endingLimit: Duration {
    switch ending {
    case .stop: .zero
    case .drain(let limit), .leave(let limit): limit
    }
  }

  /// Gives it its share of the slots again, because it may have been drained when it stopped last.
  /// The cluster may not be able to agree on that yet when many nodes are restarted.
  private func takeSlotsAgain() async {
    guard case .drain = ending else { return }
    while await own?.isDraining == true, !Task.isCancelled {
      do {
        return try await node.setDraining(node.name, false)
      } catch {
        logger.warning("still drained", metadata: ["why": "\(error)"])
        try? await Task.sleep(for: .seconds(1))
      }
    }
  }

  /// Why the node has ended; nil once a graceful shutdown began.
  private func endOfItself() async throws -> String? {
    try await withThrowingTaskGroup(of: String?.self) { tasks in
      defer { tasks.cancelAll() }
      tasks.addTask {
        try await gracefulShutdown()
        return nil
      }
      tasks.addTask { [stopped] in
        for await reason in stopped { return reason }
        throw CancellationError()
      }
      return try await tasks.next() ?? nil
    }
  }

  private func end() async {
    switch ending {
    case .stop: break
    case .drain(let limit): await drain(within: limit)
    case .leave(let limit):
      do {
        try await node.leave(within: limit)
      } catch {
        logger.warning(
          "could not leave: the other nodes consider this node dead", metadata: ["why": "\(error)"])
      }
    }
    await node.shutdown()
  }

  private func drain(within limit: Duration) async {
    let deadline = ContinuousClock.now + limit
    do {
      guard let others = await node.status()?.members, others.contains(where: takesOver) else {
        return logger.notice("not drained: there is no other node to take over this node's slots")
      }
      try await node.setDraining(node.name, true)
      while let own = await own, own.slots > 0 {
        guard ContinuousClock.now < deadline else {
          return logger.warning(
            "not drained in time", metadata: ["slots": "\(own.slots)", "limit": "\(limit)"])
        }
        try await Task.sleep(for: .milliseconds(10))
      }
      logger.info("drained")
    } catch {
      logger.warning("not drained", metadata: ["why": "\(error)"])
    }
  }

  private func takesOver(_ member: Node.Member) -> Bool {
    member.name != node.name && member.state == .up && !member.isDraining && member.weight > 0
  }

  private var own: Node.Member? {
    get async {
      guard let status = await node.status() else { return nil }
      return status.members.first { $0.node == status.node }
    }
  }
}

/// A node has ended by itself.
public struct NodeStopped: Error, Hashable, Sendable, CustomStringConvertible {
  /// The reason that the node reported.
  public let reason: String
  public var description: String { "the node has stopped: \(reason)" }
}

extension Logger {
  /// Logs an event of a cluster, with its details as metadata.
  func log(_ event: Node.Event, hasStore: Bool) {
    switch event {
    case .joined: info("joined the cluster")
    case .up(let peer): info("a node is up", metadata: .init(peer))
    case .suspected(let peer): notice("a node is silent", metadata: .init(peer))
    case .cleared(let peer): notice("a silent node has answered again", metadata: .init(peer))
    case .dead(let peer): warning("a node is dead", metadata: .init(peer))
    case .down(let peer): warning("the cluster has declared a node down", metadata: .init(peer))
    case .left(let peer): notice("a node has left", metadata: .init(peer))
    case .slotsChanged: debug("slots have changed owners")
    case .accepting(true): notice("\(Node.acceptance(true, hasStore: hasStore))")
    case .accepting(false): error("\(Node.acceptance(false, hasStore: hasStore))")
    case .refused(let address, let reason):
      warning("a link was refused", metadata: ["address": "\(address)", "why": "\(reason)"])
    case .stopped(let reason): critical("the node has stopped", metadata: ["why": "\(reason)"])
    }
  }
}

extension Logger.Metadata {
  init(_ peer: Node.Peer) {
    self = ["peer": "\(peer.node)", "incarnation": "\(peer.incarnation)"]
  }
}
