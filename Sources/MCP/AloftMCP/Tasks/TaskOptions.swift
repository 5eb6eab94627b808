/// How long calls of a tool may go on without their client.
public struct TaskOptions: Sendable {
  /// A call that takes longer is cancelled, and has failed. The time counts from its request.
  public var timeLimit: Duration = .seconds(3_600)
  /// The result is kept for its client for this time.
  public var keptFor: Duration = .seconds(3_600)
  /// How often clients should ask for the state.
  public var pollInterval: Duration = .seconds(1)
  /// Refuses clients that know no tasks, because their connection would have to last as long as the
  /// call. Otherwise they are answered as by any other tool.
  public var isRequired = false
  /// On a cluster: another node runs a call again whose node has ended. The tool goes on from what
  /// it has saved (`ToolCall.saved(_:)`), so it must do no harm if the work since then is done
  /// twice. Otherwise such a call has failed, with a sentence that says why.
  public var isResumable = false
  /// On a cluster: a resumable call has failed once this many of its runs were lost with their node
  /// since it last saved something new, because it may be what crashes them. At least 1.
  public var lostRunsMax: Int = 4 {
    didSet { precondition(lostRunsMax > 0, "lostRunsMax must be at least 1, not \(lostRunsMax)") }
  }
  /// How many calls of the tool run at a time in one process, at least 1; nil for any number.
  /// Further ones wait in their order, which counts for ``timeLimit``.
  public var runsMax: Int? {
    didSet {
      precondition(runsMax ?? 1 > 0, "runsMax must be nil or at least 1, not \(runsMax ?? 0)")
    }
  }

  public init() {}
}
