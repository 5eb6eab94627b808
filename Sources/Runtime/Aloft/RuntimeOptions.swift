internal import AloftAtomics
public import AloftEngine
internal import AloftUV

extension Runtime {
  /// How a runtime is made.
  public struct Options: Sendable {
    /// Event loops, each on a thread of its own; 1 to 256 in a process.
    public var eventLoops = 1
    /// Connections of all loops together. One that arrives beyond it is rejected, which is logged.
    /// The process's descriptor limit is raised to what they need, as far as the system allows.
    /// Where that isn't enough, the default of 262,144 is lowered to that limit less a reserve of
    /// about 800 for the program's files. Any other number that doesn't fit fails at the start.
    public var connectionsMax: Int = LoopGroupOptions.connectionsUsual
    /// Timers that may run at a time on one loop, beside those of connections.
    public var timersMax = 1 << 20
    /// Jobs that may wait for a loop from all tasks and foreign threads together.
    public var inboxCapacity = 4_096
    /// Threads of each loop for ``BlockingWork``, 1 to 1,024. They start on demand.
    public var blockingThreadsMax: Int = 4
    /// Jobs of each loop that may wait for those threads, 1 to 65,536.
    public var blockingQueueMax: Int = 4_096
    /// For how long at most a loop polls before it sleeps; zero never polls. A message that comes
    /// while it polls is answered some 40-80 us sooner; the price is a processor that is busy all
    /// that time. The loop polls no longer than has paid lately.
    ///
    /// With nil a loop polls only after a call to another node, or an answer to one: for 50 us,
    /// while that node is that quick. Finding out takes less than 1 % of a core.
    public var busyPoll: Duration?
    /// Gives each loop's thread a descriptor table of its own, so that the descriptor limit counts
    /// per loop. The price: the tables are copies, so what the process had open when the runtime
    /// started stays open in each until the runtime ends, and descriptors can't be passed to or
    /// from a loop by their numbers.
    public var privateDescriptors = false
    /// Processors to pin the loops to, in their order. Empty for none.
    public var processors: [Int] = []
    /// What a configuration has for one of these, and can't be meant: told when it's used.
    package var misread: String?
    /// Told of each error that nobody in the program catches: those of a connection's task, a
    /// mailbox's handler, a worker, a process and a supervisor, and ``DroppedMessages``. Called on
    /// an event loop, or by a ``MailboxSender`` after the runtime's end; must not block. Without
    /// it, they go to the logger of the runtime's service, if there is one (`AloftService`), else
    /// to standard error, a line a second of each kind at most.
    public var onUncaughtError: (@Sendable (UncaughtError) -> Void)?
    /// A loop that stays in one turn for this long is reported, once and up to half of the time
    /// later. A thread samples the loops while they work; with nil there is no such thread.
    public var stallThreshold: Duration? = .milliseconds(500)
    /// Told of each stalled loop, on that thread, for which the runtime's end waits. Without it,
    /// stalls go to the logger of the runtime's service, if there is one, else to standard error.
    public var onStall: (@Sendable (LoopStall) -> Void)?

    public init() {}

    /// Options that differ in how many loops there are.
    public init(eventLoops: Int) { self.eventLoops = eventLoops }

    /// Options that differ in how many loops and connections there may be.
    public init(eventLoops: Int, connectionsMax: Int) {
      self.eventLoops = eventLoops
      self.connectionsMax = connectionsMax
    }

    func groupOptions() throws(AloftError) -> LoopGroupOptions {
      if let misread { throw AloftError(.invalidOption, misread) }
      var options = LoopGroupOptions()
      options.eventLoops = eventLoops
      options.connectionsMax = connectionsMax
      options.privateDescriptors = privateDescriptors
      options.processors = processors
      options.loop.timersMax = timersMax
      options.loop.inboxCapacity = inboxCapacity
      options.loop.blockingThreadsMax = blockingThreadsMax
      options.loop.blockingQueueMax = blockingQueueMax
      options.busyPoll = busyPoll
      options.stallThresholdMs = try stallThreshold.milliseconds("stallThreshold")
      options.onStall = onStall
      return options
    }
  }
}
