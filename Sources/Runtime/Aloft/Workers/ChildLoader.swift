internal import AloftEngine
internal import AloftSupervision
internal import AloftUV

/// Makes a tree of children in steps, so that a million of them don't hold up their loop.
final class ChildLoader: @unchecked Sendable {
  // @unchecked: the steps run one after the other, on the supervisor's loop.
  /// A supervisor that is getting its children.
  private struct Level {
    let supervisor: AloftEngine.Supervisor
    /// What it is to the level before; nil for the first.
    let kind: ChildKind?
    let lasts: Bool
    var rest: ArraySlice<SupervisorChild>
  }

  /// About half a millisecond of work.
  private static let childrenPerStep: Int = 256

  private let group: LoopGroup
  private var levels: [Level]

  private init(_ root: Level, _ group: LoopGroup) {
    self.group = group
    levels = [root]
  }

  /// Adds children, and theirs, to a supervisor that hasn't begun.
  /// - Parameter lasts: whether they come back when the supervisor itself is restarted.
  static func load(
    _ children: [SupervisorChild], into supervisor: AloftEngine.Supervisor, _ group: LoopGroup,
    lasts: Bool
  ) async throws {
    let root = Level(supervisor: supervisor, kind: nil, lasts: lasts, rest: children[...])
    let loader = ChildLoader(root, group)
    let loop = EventLoop(supervisor.loop)
    while try await loop.run({ try loader.step() }) {
      if loop.isCurrent { await loop.pass() }
    }
  }

  /// Returns whether more is to be done.
  private func step() throws -> Bool {
    for _ in 0..<Self.childrenPerStep {
      let top: Int = levels.count - 1
      guard let child: SupervisorChild = levels[top].rest.popFirst() else {
        let full: Level = levels.removeLast()
        guard let kind: ChildKind = full.kind else { return false }
        try levels[top - 1].supervisor.add(full.supervisor, kind, lasts: levels[top - 1].lasts)
        continue
      }
      let made: any SupervisedChild = try child.make(levels[top].supervisor, group)
      if !child.children.isEmpty, let below = made as? AloftEngine.Supervisor {
        levels.append(
          Level(supervisor: below, kind: child.kind, lasts: true, rest: child.children[...]))
      } else {
        try levels[top].supervisor.add(made, child.kind, lasts: levels[top].lasts)
      }
    }
    return true
  }
}
