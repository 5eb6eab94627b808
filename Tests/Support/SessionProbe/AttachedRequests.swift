import Aloft
import AloftNode
import Glibc
import InstructionMarks

/// The requests of the bench's headline without their sockets: four at a time for one of 2,500
/// attached sessions, a tenth of them writes. The marks are around 10,000 of them on two nodes:
/// `session-probe attached-PLACE FOLDER`.
final class AttachedRequests: @unchecked Sendable {
  // @unchecked: used on the home loop, and between rounds by the task that waits for them.
  /// Where the sessions are attached.
  enum Place: String {
    case owner = "attached-owner"
    case elsewhere = "attached-elsewhere"
  }

  private static let sessionCount: Int = 2_500
  private static let burst: Int = 4
  private static let wave: Int = 1_000
  private static let state: [UInt8] = Array(repeating: 7, count: Probe.stateBytes)
  private let node: Node
  private let ids: [SessionID]
  @exclusivity(unchecked) private var toEnd: Int = 0
  private var ended: (() -> Void)?

  private init(_ node: Node, _ ids: [SessionID]) { (self.node, self.ids) = (node, ids) }

  static func main(in folder: String, place: Place) -> Never {
    ProbeNode.main { try await run(in: "\(folder)/\(place.rawValue)", place: place) }
  }

  private static func run(in folder: String, place: Place) async throws {
    mkdir(folder, 0o700)
    let first: Node = try await ProbeNode.join("first", in: folder)
    let second: Node = try await ProbeNode.join("second", in: folder, seed: first)
    let node: Node = place == .owner ? first : second
    while !(0..<SlotOwners.count).contains(where: { first.owners[$0] == 2 }) {
      try await Task.sleep(for: .milliseconds(50))
    }
    var attachments: [SessionAttachment] = []
    while attachments.count < sessionCount {
      attachments += try await attach(createdBy: [first, second], at: node)
    }
    let requests = AttachedRequests(node, attachments.map(\.session.id))
    await requests.round()
    let before: UInt64 = await node.sessions.statistics()?.requestsOut ?? 0
    instruction_marks_start_all()
    await requests.round()
    instruction_marks_stop_all()
    let sent: UInt64 = await (node.sessions.statistics()?.requestsOut ?? 0) - before
    precondition((sent >= 1_000) == (place == .elsewhere), "\(sent) requests were forwarded")
    withExtendedLifetime((first, second, attachments)) {}
  }

  /// Attaches those that the first owns. Both create as many, so that no slot moves.
  private static func attach(createdBy creators: [Node], at node: Node) async throws
    -> [SessionAttachment]
  {
    try await withThrowingTaskGroup(of: SessionAttachment?.self) { group in
      for creator in repeatElement(creators, count: 250).joined() {
        group.addTask {
          let options = SessionOptions(durability: .durable)
          let id: SessionID = try await creator.sessions.create(state: state, options: options).id
          guard let slot = id.slot, creator.owners[Int(slot.rawValue)] == 1 else { return nil }
          return try await node.sessions.session(id).attach()
        }
      }
      return try await group.reduce(into: []) { if let one = $1 { $0.append(one) } }
    }
  }

  /// In waves, so that the batches are the same on every machine.
  private func round() async {
    for first in stride(from: 0, to: Self.burst * Self.sessionCount, by: Self.wave) {
      await withCheckedContinuation { done in
        try? node.eventLoop.execute { [self] in
          (toEnd, ended) = (Self.wave, { done.resume() })
          let sessions: Sessions = node.sessions
          for number in first..<first + Self.wave { request(number, sessions) }
        }
      }
    }
  }

  private func request(_ number: Int, _ sessions: Sessions) {
    let id: SessionID = ids[number / Self.burst * 997 % Self.sessionCount]
    // A write ends its burst: what a read behind it costs depends on the speed of the machine.
    guard number % 20 == 3 || number % 20 == 11 else {
      return sessions.read(id) { [self] _, _, failure in finish(failure) }
    }
    let state: [UInt8] = Self.state
    sessions.put(state.span.bytes, to: id) { [self] _, failure in finish(failure) }
  }

  private func finish(_ failure: SessionFailure?) {
    precondition(failure == nil, "a request has failed")
    toEnd -= 1
    if toEnd == 0 { ended?() }
  }
}
