public import AloftEngine
public import AloftSupervision
internal import AloftUV

/// A child of a supervisor: a worker, a process, or another supervisor.
public struct SupervisorChild: Sendable {
  /// Makes it, on the supervisor's loop.
  typealias Make =
    @Sendable (AloftEngine.Supervisor, LoopGroup) throws -> (any SupervisedChild)

  let kind: ChildKind
  /// Those of a supervisor, which `make` leaves to a `ChildLoader`.
  var children: [SupervisorChild] = []
  let make: Make

  /// A worker.
  /// - Parameters:
  ///   - name: unique among the supervisor's children; nil for a child that is identified by its
  ///     `Worker`.
  ///   - startWithin: how long `started` may take on another loop; nil for no limit.
  ///   - stopWithin: how long handling the messages in its mailbox may take when it is stopped; the
  ///     remaining ones are dropped and reported. 0 drops all at once.
  ///   - loop: the event loop of its handlers; nil for the runtime's loops in turn.
  ///   - make: makes a handler for each start, on that loop.
  public static func worker(
    _ name: String? = nil, restart: RestartPolicy = .permanent, startWithin: Duration? = nil,
    stopWithin: Duration = .seconds(5), on loop: EventLoop? = nil,
    options: WorkerOptions = .init(),
    _ make: @escaping @Sendable () throws -> some WorkerHandler
  ) throws(AloftError) -> SupervisorChild {
    let limits = try options.validated()
    let kind = try kind(restart, startWithin, stopWithin)
    return SupervisorChild(kind: kind) { _, group in
      MailboxWorker(
        name: name, on: loop?.core ?? group.nextLoop(), options: limits,
        make: { WorkerAdapter(try make()) })
    }
  }

  /// A process, on the supervisor's loop.
  /// - Parameters:
  ///   - startWithin: how long its first message may take, if the start waits for that.
  ///   - stopWithin: the time between the stop signal, which goes to its whole process group, and
  ///     SIGKILL. The messages in its mailbox are sent to it first. If the process was sent any
  ///     message, the signal then waits for half of this time, so that the process can
  ///     read the end of its channel and exit by itself. While it goes on reading, the signal waits
  ///     for the whole time. Messages that no process has read are reported as dropped.
  public static func process(
    _ name: String? = nil, _ program: ProcessProgram, restart: RestartPolicy = .permanent,
    startWithin: Duration? = nil, stopWithin: Duration = .seconds(5),
    options: ProcessOptions = .init(), handler: some ProcessHandler
  ) throws(AloftError) -> SupervisorChild {
    let (program, limits) = (try program.validated(), try options.validated())
    return SupervisorChild(kind: try kind(restart, startWithin, stopWithin)) { supervisor, _ in
      AloftEngine.ProcessWorker(
        name: name, of: program, options: limits, behavior: ProcessAdapter(handler),
        below: supervisor)
    }
  }

  /// A supervisor below this one, on the same loop. If its children fail too often, it fails itself
  /// and is restarted as a whole; its children's mailboxes remain.
  public static func supervisor(
    _ name: String? = nil, _ options: SupervisorOptions = .init(),
    restart: RestartPolicy = .permanent,
    @SupervisorChildren _ children: () throws -> [SupervisorChild]
  ) throws -> SupervisorChild {
    let limits = try options.validated()
    let children = try children()
    let kind = ChildKind(policy: restart, startLimit: 0, stopLimit: ChildKind.unlimited)
    return SupervisorChild(kind: kind, children: children) { supervisor, _ in
      let below = AloftEngine.Supervisor(
        on: supervisor.loop, name: name, options: limits, below: supervisor)
      below.observer = options.onEvent
      return below
    }
  }

  static func kind(
    _ restart: RestartPolicy, _ start: Duration?, _ stop: Duration
  ) throws(AloftError) -> ChildKind {
    ChildKind(
      policy: restart, startLimit: try start.milliseconds("startWithin"),
      stopLimit: try stop.milliseconds("stopWithin"))
  }
}

/// Lists a supervisor's children: `.worker`, `.process` and `.supervisor`, with `if` and `for`.
@resultBuilder
public enum SupervisorChildren {
  public static func buildExpression(_ child: SupervisorChild) -> [SupervisorChild] { [child] }
  public static func buildExpression(_ children: [SupervisorChild]) -> [SupervisorChild] {
    children
  }
  public static func buildBlock(_ parts: [SupervisorChild]...) -> [SupervisorChild] {
    parts.count == 1 ? parts[0] : parts.flatMap(\.self)
  }
  public static func buildArray(_ parts: [[SupervisorChild]]) -> [SupervisorChild] {
    parts.flatMap(\.self)
  }
  public static func buildOptional(_ part: [SupervisorChild]?) -> [SupervisorChild] { part ?? [] }
  public static func buildEither(first: [SupervisorChild]) -> [SupervisorChild] { first }
  public static func buildEither(second: [SupervisorChild]) -> [SupervisorChild] { second }
}
