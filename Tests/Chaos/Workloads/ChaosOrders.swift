import AloftNode
import AloftSession
import BenchClusterWorkloads
import Synchronization

/// A node's part in the faults that stand for an administrator's work.
struct ChaosOrders: NodePart {
  let node: Node

  /// Whether the process's node has reported lost commits since its last `probe-put`.
  private static let hasReportedLoss = Atomic<Bool>(false)

  /// As of the last `cached-reads`.
  private static let cachedReads = Atomic<UInt64>(0)
  /// As of the last `loans`.
  private static let loans = Atomic<UInt64>(0)
  private static let recalls = Atomic<UInt64>(0)

  /// To be called with each event of the node.
  static func note(_ event: Node.Event) {
    if case .refused("the store", let reason) = event, reason.contains("has lost") {
      hasReportedLoss.store(true, ordering: .releasing)
    }
  }

  func order(_ words: [String]) async throws -> String? {
    switch words.first {
    case "state":
      guard let status: Node.Status = await node.status() else { return "state 0 0 0 0" }
      let up: Int = status.members.count { $0.state == .up }
      return "state \(status.isMember ? 1 : 0) \(status.isAccepting ? 1 : 0) \(up) \(status.epoch)"
    case "voters":
      let members: [Node.Member] = await node.status()?.members ?? []
      return "voters \(members.count { $0.isVoter && $0.state == .up })"
    case "members":
      let members: [Node.Member] = await node.status()?.members ?? []
      return "members " + members.map(\.name).joined(separator: " ")
    case "cached-reads":
      guard let all: UInt64 = await node.clientStatistics()?.cachedReads else { return "cached 0" }
      return "cached \(all - Self.cachedReads.exchange(all, ordering: .relaxed))"
    case "loans":
      guard let all: SessionStatistics = await node.sessions.statistics() else {
        return "loans 0 0"
      }
      let loans: UInt64 = all.loans - Self.loans.exchange(all.loans, ordering: .relaxed)
      let recalls: UInt64 = all.recalls - Self.recalls.exchange(all.recalls, ordering: .relaxed)
      return "loans \(loans) \(recalls)"
    default:
      do {
        return try await probe(words).map { "probed \($0)" }
      } catch {
        return "probed failed \(error)"
      }
    }
  }

  private func probe(_ words: [String]) async throws -> String? {
    let sessions: Sessions = node.sessions
    switch (words.first, words.count) {
    case ("probe-create", 1):
      // Only its owner loses a write to it. A node that has more than its share places none here.
      let own: Int? = await node.status()?.node
      for _ in 0..<200 {
        let name: String = String(UInt64.random(in: 0...UInt64.max))
        let (session, _) = try await sessions.open(named: name, state: Array("kept".utf8))
        if session.id.slot.map({ node.owners[Int($0.rawValue)] }) == own {
          return try await session.text
        }
      }
      return "failed to create a session of its own"
    case ("probe-put", 3):
      Self.hasReportedLoss.store(false, ordering: .releasing)
      return String(try await sessions.resume(words[1]).put(Array(words[2].utf8)))
    case ("probe-read", 2):
      let state: [UInt8] = try await sessions.resume(words[1]).read().state
      let isReported: Bool = Self.hasReportedLoss.load(ordering: .acquiring)
      return String(decoding: state, as: UTF8.self) + (isReported ? " reported" : " unreported")
    default: return nil
    }
  }
}
