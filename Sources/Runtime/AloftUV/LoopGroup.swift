internal import AloftAtomics
package import AloftEngine
package import AloftSystem
import CAloftLoop
import Dispatch
import Synchronization

/// How a runtime's loops are made.
package struct LoopGroupOptions: Sendable {
  package var eventLoops = 1
  /// Connections of all loops together.
  package var connectionsMax = 65_536
  /// A runtime's default for them, which alone gives way to the descriptor limit.
  package static var connectionsUsual: Int { 262_144 }
  /// A descriptor table of its own for each loop's thread: the limit then counts per loop.
  package var privateDescriptors = false
  /// Pins loop i to the i-th of these processors.
  package var processors: [Int] = []
  /// How long at most a loop polls before it sleeps. With nil it polls for answers only.
  package var busyPoll: Duration?
  package var loop = EventLoopOptions()
  /// After how many milliseconds in one turn a loop is reported; 0 for never.
  package var stallThresholdMs: UInt32 = 0
  package var onStall: StallMonitor.Report?
  /// Translates an option's name in Swift for the log of limits.
  package var optionSpelling: @Sendable (String) -> String = { $0 }

  package init() {}

  func monitor(of names: Names) -> StallMonitor? {
    stallThresholdMs == 0 ? nil : StallMonitor(names, thresholdMs: stallThresholdMs, hook: onStall)
  }
}

/// The loops of one runtime, each on a thread of its own.
@safe
package final class LoopGroup: @unchecked Sendable {
  // @unchecked: `threads` is written before `start` returns and read by the one who joins;
  // `onEnded` is guarded by the lock.
  package let loops: [EventLoop]
  package let names: Names
  package let monitor: StallMonitor?
  package let nodeThread: NodeThread
  package let uncaught: UncaughtErrors = .init()
  package let limits: LimitLog
  package let options: LoopGroupOptions
  /// Gets what a shutdown has to say, instead of standard error.
  package let shutdownLog: Locked<(@Sendable (ShutdownNotice) -> Void)?> = .init(nil)
  private let drivers: [UVDriver]
  /// Connections of all loops, which the shim counts for as long as their threads live.
  private let connectionsOpen: UnsafeMutablePointer<UInt32>
  private var threads: [uv_thread_t] = []
  private let running = Atomic<Int>(0)
  private let joined = Atomic<Bool>(false)
  private let next = Atomic<Int>(0)
  private let lock = Lock()
  /// What to call when all loops have ended; nil once they have.
  private var onEnded: [@Sendable () -> Void]? = []

  /// Descriptors that a loop needs beside its connections: epoll, eventfd, spare, listeners, and
  /// what the process itself goes about opening.
  private static let descriptorsBeside = 32
  /// Descriptors that the default of `connectionsMax` leaves to the program's own files and to a
  /// node's log and database connections. Under a low limit they get an eighth of it.
  private static let reservedDescriptorsMax: Int = 768

  /// Checks the limits, makes all loops, and starts their threads.
  package init(_ options: LoopGroupOptions) throws(AloftError) {
    let options = try Self.check(options)
    self.options = options
    limits = LimitLog(spelling: options.optionSpelling)
    var loops: [EventLoop] = []
    var drivers: [UVDriver] = []
    let connectionsOpen = UnsafeMutablePointer<UInt32>.allocate(capacity: 1)
    unsafe connectionsOpen.initialize(to: 0)
    unsafe self.connectionsOpen = unsafe connectionsOpen
    let perLoop = min(options.connectionsMax, ConnectionID.slotsMax)
    do throws(AloftError) {
      for position in 0..<options.eventLoops {
        let driver = unsafe try UVDriver(
          connectionsMax: perLoop, open: connectionsOpen, openMax: options.connectionsMax)
        drivers.append(driver)
        var loopOptions = options.loop
        loopOptions.connectionsMax = perLoop
        let loop = try EventLoop(
          position: position, loops: options.eventLoops, options: loopOptions, driver: driver)
        driver.attach(loop)
        loops.append(loop)
      }
    } catch {
      for driver in drivers { driver.close() }
      unsafe connectionsOpen.deallocate()
      throw error
    }
    for loop in loops { loop.setSiblings(loops) }
    for loop in loops { (loop.uncaught, loop.limits) = (uncaught, limits) }
    names = Names(loops: loops)
    monitor = options.monitor(of: names)
    nodeThread = NodeThread(beside: loops)
    self.loops = loops
    self.drivers = drivers
    try start()
  }

  deinit { unsafe connectionsOpen.deallocate() }

  /// The options with as many connections as there can be, if the caller has left that open.
  static func check(_ options: LoopGroupOptions) throws(AloftError) -> LoopGroupOptions {
    var options = options
    try AloftError.check(options.eventLoops, 1...ConnectionID.loopsMax, "eventLoops")
    try AloftError.check(
      options.connectionsMax, 1...(ConnectionID.slotsMax * options.eventLoops),
      "connectionsMax")
    try AloftError.check(options.loop.timersMax, 0...(1 << 24), "timersMax")
    try AloftError.check(options.loop.inboxCapacity, 1...(1 << 24), "inboxCapacity")
    try AloftError.check(
      options.loop.laneCapacity, 1...(1 << 24), "siblingInboxCapacity")
    try AloftError.check(options.loop.blockingThreadsMax, 1...1_024, "blockingThreadsMax")
    try AloftError.check(options.loop.blockingQueueMax, 1...65_536, "blockingQueueMax")
    try checkResources(options)
    if let busyPoll = options.busyPoll {
      try AloftError.check(busyPoll, .zero ... .seconds(1), "busyPoll")
      if busyPoll > .zero { options.loop.busyPollMax = UInt64(busyPoll / .nanoseconds(1)) }
    } else {
      options.loop.answerPollMax = AnswerPolling.defaultWindow
    }
    if options.privateDescriptors {
      try checkPrivateDescriptors()
      openTimers
    }
    return try checkDescriptorLimit(options)
  }

  private static func checkResources(_ options: LoopGroupOptions) throws(AloftError) {
    let (loops, loop) = (options.eventLoops, options.loop)
    try SystemMemory.check(
      bytes: loops * (loop.inboxCapacity + (loops - 1) * loop.laneCapacity) * 8,
      for: "inboxCapacity and siblingInboxCapacity of \(loops) event loops")
    for processor in options.processors.prefix(loops)
    where aloft__may_pin_thread(Int32(clamping: processor)) != 0 {
      throw AloftError(
        .invalidOption,
        "processors has \(processor), which doesn't exist, or which this process may not use: "
          + "see Cpus_allowed_list in /proc/self/status")
    }
  }

  /// Swift's tasks sleep by timers of Dispatch, whose thread is woken through a descriptor. It has
  /// to be open before the tables part: opened later, it would have the number that a connection
  /// has in another table, and each waking would write into that connection.
  private static let openTimers: Void = {
    let isOver = DispatchSemaphore(value: 0)
    DispatchQueue.global().asyncAfter(deadline: .now() + .milliseconds(1)) { isOver.signal() }
    isOver.wait()
  }()

  private static func checkPrivateDescriptors() throws(AloftError) {
    let status = aloft__may_unshare_descriptors()
    guard status != 0 else { return }
    throw AloftError(
      .system, errno: -status,
      """
      private descriptors: the system doesn't let a thread have a descriptor table of its own \
      (unshare: \(describeErrno(-status))), as in most containers. Do without the option, or allow \
      unshare(2) in the container's seccomp profile
      """)
  }

  /// Has the limit raised to what is needed, as far as it may be.
  private static func checkDescriptorLimit(
    _ options: LoopGroupOptions
  ) throws(AloftError) -> LoopGroupOptions {
    let (_, used) = try descriptorLimit(raisedTo: 0)
    let tables = options.privateDescriptors ? options.eventLoops : 1
    let beside = used + descriptorsBeside * options.eventLoops
    let each = (options.connectionsMax + tables - 1) / tables
    let isDefault: Bool = options.connectionsMax == LoopGroupOptions.connectionsUsual
    let reserveMax: Int = isDefault ? reservedDescriptorsMax : 0
    let (limit, _) = try descriptorLimit(raisedTo: each + beside + reserveMax)
    let available: Int = max(0, min(limit - beside, each + reserveMax))
    let room: Int = (available - min(reserveMax, available / 8)) * tables
    if room >= options.connectionsMax { return options }
    if isDefault, room > 0 {
      var options = options
      options.connectionsMax = room
      return options
    }
    throw AloftError(
      .descriptorLimit, errno: EMFILE,
      """
      connectionsMax is \(options.connectionsMax), but the descriptor limit of \(limit) leaves \
      room for \(room): \(used) are in use and \(beside - used) are kept back. Raise it \
      (ulimit -Hn, or LimitNOFILE= of a service), lower connectionsMax, or give each event loop a \
      descriptor table of its own
      """)
  }

  private static func descriptorLimit(
    raisedTo wanted: Int
  ) throws(AloftError) -> (limit: Int, used: Int) {
    var limit: UInt64 = 0
    var used: UInt64 = 0
    let status = unsafe aloft__descriptor_limit(UInt64(wanted), &limit, &used)
    guard status == 0 else {
      throw AloftError(
        .system, errno: -status, "the descriptor limit can't be read: \(describeErrno(-status))")
    }
    return (Int(clamping: limit), Int(clamping: used))
  }

  private final class Start {
    let group: LoopGroup
    let position: Int
    init(_ group: LoopGroup, _ position: Int) {
      self.group = group
      self.position = position
    }
  }

  private func start() throws(AloftError) {
    // A thread that a loop started later would inherit the loop's processor and descriptor table,
    // and its wake-up descriptor would be missing from the other tables. If this fails, so does
    // the start of a node.
    if options.privateDescriptors || !options.processors.isEmpty { nodeThread.startNowOrNever() }
    running.store(loops.count, ordering: .releasing)
    for position in loops.indices {
      let argument = unsafe Unmanaged.passRetained(Start(self, position))
      var thread = uv_thread_t()
      let status = unsafe aloft__thread_start(
        { argument in
          let start = unsafe Unmanaged<Start>.fromOpaque(argument!).takeRetainedValue()
          start.group.runLoop(start.position)
        }, unsafe argument.toOpaque(), &thread)
      guard status == 0 else {
        unsafe argument.release()
        abandon(from: position)
        throw AloftError(.system, errno: -status, "thread of event loop \(position)")
      }
      threads.append(thread)
    }
    do {
      try monitor?.start()
    } catch {
      stopAndJoin()
      throw error
    }
  }

  /// The threads up to `position` run, the rest never will.
  private func abandon(from position: Int) {
    running.subtract(loops.count - position, ordering: .acquiringAndReleasing)
    for index in position..<loops.count { drivers[index].close() }
    stopAndJoin()
  }

  private func runLoop(_ position: Int) {
    if options.processors.indices.contains(position) {
      _ = aloft__pin_thread(Int32(options.processors[position]))
    }
    if options.privateDescriptors { _ = aloft__unshare_descriptors() }
    let loop = loops[position]
    nameCurrentThread("aloft-loop-\(position)")
    loop.notes.noteThread()
    loop.enterThread()
    drivers[position].run()
    loop.end()
    if options.privateDescriptors { drivers[position].leave() } else { drivers[position].close() }
    loop.leaveThread()
    if running.subtract(1, ordering: .acquiringAndReleasing).newValue == 0 { didEnd() }
  }

  /// Any thread: writes the line of a shutdown, or of a listener's drain.
  package func log(_ notice: ShutdownNotice) {
    if let log = shutdownLog.value { log(notice) } else { notice.writeToStandardError() }
  }

  private func didEnd() {
    if let notice = ShutdownNotice(of: loops) { log(notice) }
    let actions = lock.withLock {
      defer { onEnded = nil }
      return onEnded ?? []
    }
    for action in actions { action() }
  }

  /// Any thread: the next loop in turn.
  package func nextLoop() -> EventLoop {
    let index = next.wrappingAdd(1, ordering: .relaxed).oldValue
    return loops[Int(UInt(bitPattern: index) % UInt(loops.count))]
  }

  /// Ends all loops and waits for their threads. Not from one of them.
  package func stopAndJoin() {
    requestStop()
    guard !joined.exchange(true, ordering: .acquiringAndReleasing) else { return }
    for index in threads.indices {
      _ = unsafe aloft__thread_join(&threads[index])
      if options.privateDescriptors { drivers[index].close() }
    }
    nodeThread.stopAndJoin()
    monitor?.stop()
    for loop in loops { loop.forgetSiblings() }
  }

  package func requestStop() {
    for loop in loops { loop.requestStop() }
  }

  /// Whether all loops have ended.
  package var hasEnded: Bool { lock.withLock { onEnded == nil } }

  /// Has `action` called, on the last loop's thread, when all have ended; at once if they have.
  package func whenEnded(_ action: @escaping @Sendable () -> Void) {
    let haveEnded = lock.withLock {
      onEnded?.append(action)
      return onEnded == nil
    }
    if haveEnded { action() }
  }
}
