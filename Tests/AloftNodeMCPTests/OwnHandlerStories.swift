import AloftMCP
import AloftNode
import AloftNodeMCP
import Synchronization
import Testing
import ToolWeb

/// A tool server and the program's session handler share a node, whichever came first.
@Suite(.timeLimit(.minutes(5))) struct OwnHandlerStories {
  /// Knows the states of the sessions that it serves.
  private final class Book: SessionHandler {
    private let served: Mutex<[SessionID: [UInt8]]> = Mutex([:])

    var states: [[UInt8]] { served.withLock { Array($0.values) } }

    func started(_ session: Session, _ contents: Session.Contents, isNew: Bool) {
      served.withLock { $0[session.id] = contents.state }
    }

    func stopped(_ session: Session) { served.withLock { $0[session.id] = nil } }
  }

  @Test("Each keeps its own sessions", arguments: [true, false])
  func shared(isHandlerFirst: Bool) async throws {
    let name: String = Cluster.withoutTools
    try await Cluster.with([name]) { server, _ in
      server.addTool("job", "Ends at once.", task: TaskOptions()) { (_: NoArguments, _) in "done" }
    } _: { cluster in
      let (member, book, next) = (cluster[name], Book(), Book())
      let sessions: Sessions = member.node.sessions
      if isHandlerFirst { await sessions.serve(book) }
      await member.server.join(member.node, durability: .durable)
      if !isHandlerFirst { await sessions.serve(book) }

      try await member.web.task(try await member.web.beginTask("job"), until: "done")
      _ = try await sessions.create(state: [7], options: SessionOptions(durability: .durable))
      try await eventually("the handler has its session") { book.states.contains([7]) }
      #expect(book.states == [[7]])

      await sessions.serve(next)
      try await eventually("the next handler has it") { next.states.contains([7]) }
      #expect(book.states == [] && next.states == [[7]])
    }
  }
}
