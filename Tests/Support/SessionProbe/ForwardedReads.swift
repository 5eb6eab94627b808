import Aloft
import AloftNode
import Glibc
import InstructionMarks

/// Reads of 1,000 sessions at a node without slots, 100 at a time, with marks around 10,000 of them
/// on both nodes: `session-probe forwarded-STYLE FOLDER`.
final class ForwardedReads: @unchecked Sendable {
  // @unchecked: used on the home loop, and between rounds by the task that waits for them.
  enum Style: String {
    case callbacks
    /// Tasks that read one session after the other.
    case tasks
    /// A task for each request, started as by `HTTPServer`, which finds its session by a text.
    case cookies
    /// The same with a callback, and no task.
    case cookieCallbacks = "cookie-callbacks"
  }

  private static let readers: Int = 100
  private let node: Node
  private let sessions: Sessions
  private let ids: [SessionID]
  private let texts: [String]
  private let tasks: TaskPool = .init()
  @exclusivity(unchecked) private var toBegin: Int = 0
  @exclusivity(unchecked) private var toEnd: Int = 0
  private var ended: (() -> Void)?

  private init(_ node: Node, _ ids: [SessionID]) {
    (self.node, sessions, self.ids) = (node, node.sessions, ids)
    texts = ids.map { node.sessions.textNow(of: $0) ?? "" }
  }

  static func main(in folder: String, style: Style) -> Never {
    ProbeNode.main { try await run(in: folder, style: style) }
  }

  private static func run(in parent: String, style: Style) async throws {
    let folder: String = "\(parent)/\(style)"
    mkdir(folder, 0o700)
    let owner: Node = try await ProbeNode.join("owner", in: folder)
    let front: Node = try await ProbeNode.join("front", in: folder, seed: owner, ownsSlots: false)
    let state: [UInt8] = Array(repeating: 7, count: Probe.stateBytes)
    let ids: [SessionID] = try await withThrowingTaskGroup { group in
      for _ in 0..<1_000 {
        group.addTask {
          try await owner.sessions.create(state: state, options: .init(durability: .durable)).id
        }
      }
      return try await group.reduce(into: []) { $0.append($1) }
    }
    _ = try await front.sessions.text(of: ids[0])
    let reads = ForwardedReads(front, ids)
    await reads.round(2_000, style: style)
    let before: UInt64 = await front.sessions.statistics()?.requestsOut ?? 0
    instruction_marks_start_all()
    await reads.round(10_000, style: style)
    instruction_marks_stop_all()
    let after: UInt64 = await front.sessions.statistics()?.requestsOut ?? 0
    precondition(after >= before + 10_000, "a read wasn't forwarded")
    withExtendedLifetime(owner) {}
  }

  private func round(_ count: Int, style: Style) async {
    await withCheckedContinuation { done in
      try? node.eventLoop.execute { [self] in
        (toBegin, toEnd, ended) = (count, count, { done.resume() })
        for _ in 0..<Self.readers {
          switch style {
          case .callbacks: read()
          case .tasks: Task(executorPreference: node.eventLoop.executor) { await self.readInTask() }
          case .cookies: find()
          case .cookieCallbacks: findWithCallback()
          }
        }
      }
    }
  }

  private func nextPlace() -> Int? {
    guard toBegin > 0 else { return nil }
    toBegin -= 1
    return toBegin &* 7 % 1_000
  }

  private func finish(bytes: Int) {
    precondition(bytes == Probe.stateBytes, "a read has failed")
    toEnd -= 1
    if toEnd == 0 { ended?() }
  }

  private func read() {
    guard let place: Int = nextPlace() else { return }
    sessions.read(ids[place]) { [self] state, _, _ in
      finish(bytes: state.byteCount)
      read()
    }
  }

  private func find() {
    guard let place: Int = nextPlace() else { return }
    tasks.start(on: node.eventLoop) {
      let bytes: Int? = try? await self.sessions.find(self.texts[place])?.contents.state.count
      self.finish(bytes: bytes ?? 0)
      self.find()
    }
  }

  private func findWithCallback() {
    guard let place: Int = nextPlace() else { return }
    sessions.find(texts[place]) { [self] _, state, _, _ in
      finish(bytes: state.byteCount)
      findWithCallback()
    }
  }

  private func readInTask() async {
    while let place: Int = nextPlace() {
      finish(bytes: (try? await sessions.session(ids[place]).read().state.count) ?? 0)
    }
  }
}
