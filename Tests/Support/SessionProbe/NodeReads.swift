import Aloft
import AloftNode
import InstructionMarks

/// `Sessions.read` of 1,000 sessions at the node that serves them, with marks around 10,000 reads:
/// `session-probe cached-reads FOLDER`.
final class NodeReads: @unchecked Sendable {
  // @unchecked: used on one loop.
  @exclusivity(unchecked) private var bytes: Int = 0

  static func main(in folder: String) -> Never {
    ProbeNode.main { try await run(in: folder) }
  }

  private static func run(in folder: String) async throws {
    let options: NodeOptions = ProbeNode.options(data: "\(folder)/cached")
    let runtime = try Runtime(.init(eventLoops: 2, connectionsMax: 64))
    let node: Node = try await runtime.join(options)
    let state: [UInt8] = Array(repeating: 7, count: Probe.stateBytes)
    var ids: [SessionID] = []
    for _ in 0..<1_000 {
      let session: Session = try await node.sessions.create(
        state: state, options: SessionOptions(durability: .durable))
      // Other threads get a copy at the first read.
      await withCheckedContinuation { done in
        node.sessions.read(session.id) { _, _, _ in done.resume() }
      }
      ids.append(session.id)
    }
    let loop: EventLoop = runtime.eventLoops[1]
    try await loop.run { [ids] in NodeReads().count(node.sessions, ids) }
    await runtime.shutdown(within: .seconds(5))
  }

  private func count(_ sessions: Sessions, _ ids: [SessionID]) {
    let answer: (RawSpan, UInt64, SessionFailure?) -> Void = { [self] state, _, _ in
      bytes &+= state.byteCount
    }
    instruction_marks_toggle()
    for turn in 0..<10_000 { sessions.read(ids[turn &* 7 % 1_000], answer) }
    instruction_marks_toggle()
    precondition(bytes == 10_000 * Probe.stateBytes, "a read had to wait")
  }
}
