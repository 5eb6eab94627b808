package import AloftMCPCore
package import AloftNode
internal import Synchronization

/// The tool servers of the other nodes. Messages are JSON objects; a server replies `null` to one
/// that it doesn't know, and a node without a server refuses them.
package final class Peers: Sendable {
  private struct State {
    /// The other members that are up, and those of them that have replied.
    var living: Set<NodeIncarnation> = []
    var servers: Set<NodeIncarnation> = []
    var greeted: Set<NodeIncarnation> = []
    var generation: Int = 1
  }

  private let node: Node
  private let state: Mutex<State> = Mutex(State())

  package init(of node: Node) { self.node = node }

  /// Whether each member is known to attend to the tasks whose sessions it serves.
  var areAllServers: Bool { state.withLock { $0.living.isSubset(of: $0.servers) } }
  /// Grows when a server has come.
  var generation: Int { state.withLock { $0.generation } }

  func observe(_ status: Node.Status) {
    let living: Set<NodeIncarnation> = NodeIncarnation.living(in: status).filter {
      $0.node != status.node
    }
    let unknown: [NodeIncarnation] = state.withLock { state in
      state.living = living
      state.servers.formIntersection(living)
      return Array(living.subtracting(state.servers)).filter { state.greeted.insert($0).inserted }
    }
    for peer in unknown { Task { await greet(peer) } }
  }

  private func greet(_ peer: NodeIncarnation) async {
    let isServer: Bool = await ask(peer.node, [:]) != nil
    if !isServer { try? await Task.sleep(for: .milliseconds(500)) }
    state.withLock { state in
      state.greeted.remove(peer)
      if isServer, state.servers.insert(peer).inserted { state.generation += 1 }
    }
  }

  /// A server's reply; nil without one.
  /// - Parameter patience: how long to try again while this node runs and can't reach that one.
  package func ask(_ number: Int, _ message: JSON, patience: Duration = .zero) async -> JSONText? {
    let (end, bytes): (ContinuousClock.Instant, [UInt8]) = (.now + patience, message.bytes)
    while true {
      do {
        return try JSONScanner.check(
          await node.call(number, kind: CallKind.tools, bytes, within: .seconds(3)))
      } catch let error as NodeCallError
        where [.noLink, .busy, .linkDown, .timedOut].contains(error)
      {
        guard ContinuousClock.now < end, await node.status() != nil else { return nil }
        do { try await Task.sleep(for: .milliseconds(200)) } catch { return nil }
      } catch { return nil }
    }
  }

  /// The replies of the servers that are up, but for `null`.
  func askAll(_ message: JSON) async -> [JSONText] {
    guard let status: Node.Status = await node.status() else { return [] }
    return await withTaskGroup(of: JSONText?.self) { group in
      for peer in NodeIncarnation.living(in: status) where peer.node != status.node {
        group.addTask { await self.ask(peer.node, message, patience: .milliseconds(100)) }
      }
      return await group.reduce(into: []) { all, reply in
        if let reply, reply.kind != .null { all.append(reply) }
      }
    }
  }

  /// Sends a message that may be repeated to all servers, also to those that return within the
  /// grace period of a run.
  func tell(_ message: JSON) {
    Task {
      guard let status: Node.Status = await node.status() else { return }
      let patience: Duration = .milliseconds(RunCore.grace(isResumable: false))
      await withDiscardingTaskGroup { group in
        for member in status.members where member.node != status.node && member.state != .left {
          group.addTask { _ = await self.ask(member.node, message, patience: patience) }
        }
      }
    }
  }
}
