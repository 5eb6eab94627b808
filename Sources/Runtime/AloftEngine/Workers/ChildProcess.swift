import AloftSystem

/// What a process's owner is told, on the loop.
package protocol ChildProcessOwner: AnyObject {
  /// A message from the process: one frame of its channel. Valid until the call returns.
  func received(_ process: ChildProcess, _ bytes: UnsafeRawBufferPointer)
  /// There is room again after a `wouldBlock`.
  func writable(_ process: ChildProcess)
  /// The last call.
  func ended(_ process: ChildProcess, _ end: ProcessEnd)
}

/// A running process of one loop, and the channel to it: frames of four bytes of length,
/// big-endian, and as many bytes, both ways.
@safe
package final class ChildProcess: ConnectionHandler, @unchecked Sendable {
  // @unchecked: touched on its loop's thread only.
  package let pid: Int32
  private unowned let loop: EventLoop
  private let handle: UInt
  private let tag: UInt64
  private var connection: ConnectionID?
  /// How it has ended, from then on.
  private var end: ProcessEnd?
  private var isForgotten = false
  private var timer: TimerID?
  /// Its group has been asked to end, and may take the time that it is given.
  private var isStopping = false
  private var isHeard = true
  package weak var owner: (any ChildProcessOwner)?
  /// When it was started, by the driver's clock.
  let since: UInt64

  /// Most bytes of a frame from the process. To it they may have as many as a message.
  package static let frameMax: UInt32 = 16 << 20

  private static let queuedMax: UInt32 = 64 << 10
  /// Bytes that were written to its channel; those of them that the driver has accepted; and those
  /// that the system has taken.
  private(set) var written = 0
  private var submitted = 0
  private(set) var taken = 0
  /// What it hadn't read at its end, and where in the channel that begins.
  private(set) var leftOver: (position: Int, bytes: [UInt8])?

  /// Milliseconds between two looks at a group that reads on after its first process has ended.
  private static let survivorsPauseMs: UInt64 = 20

  /// Milliseconds that what a process has left behind in its channel may take to be read: somebody
  /// who isn't in its group may hold the other end for ever.
  private static let lastWordsMax: UInt64 = 1_000

  /// Starts it.
  /// - Throws: `system` with the errno value of what failed, `execve` included.
  package static func start(_ program: ProcessProgram, on loop: EventLoop) throws(AloftError)
    -> ChildProcess
  {
    loop.preconditionOnLoop()
    guard let driver = loop.driver as? any ProcessDriver else {
      throw AloftError(.system, errno: ENOSYS, "this event loop's driver starts no processes")
    }
    if !loop.isRunning {
      throw AloftError(.closed, "the event loop has ended")
    }
    loop.workers.lastProcess += 1
    let tag = loop.workers.lastProcess
    switch driver.startProcess(program, tag: tag) {
    case .success(let started):
      let process = ChildProcess(started, tag: tag, on: loop)
      loop.workers.processes[tag] = process
      guard process.openChannel(started.channel) else {
        process.endNow()
        throw AloftError(
          .connectionLimit, errno: ENOSPC,
          """
          process \(program.path): all \(loop.options.connectionsMax) connections of the \
          event loop are in use
          """)
      }
      return process
    case .failure(-ECHILD):
      throw AloftError(
        .system, errno: ECHILD,
        """
        process \(program.path): this process ignores SIGCHLD (SIG_IGN or SA_NOCLDWAIT), so nobody \
        could tell how a child has ended; set it to SIG_DFL before workers are started
        """)
    case .failure(let status), .invalidAddress(let status):
      throw AloftError(
        .system, errno: -status, "process \(program.path): \(describeErrno(-status))")
    }
  }

  private init(_ started: StartedProcess, tag: UInt64, on loop: EventLoop) {
    pid = started.pid
    handle = started.handle
    self.tag = tag
    self.loop = loop
    since = loop.driver.now()
    var settings = ConnectionSettings()
    settings.framing = .lengthPrefixed(max: Self.frameMax)
    // A backlog belongs into the worker's mailbox, where it counts.
    settings.queuedMax = Self.queuedMax
    settings.stallTimeout = 0
    // Its answers are always read: it may take no more jobs until they are.
    settings.highWater = .max
    super.init(settings: settings)
    isInternal = true
  }

  private func openChannel(_ descriptor: Int32) -> Bool {
    connection = loop.connections.adopt(pipe: descriptor, self)
    return connection != nil
  }

  private var driver: (any ProcessDriver)? { loop.driver as? any ProcessDriver }

  /// False when it has ended.
  @discardableResult
  package func signal(_ number: Int32) -> Bool {
    guard end == nil, !isForgotten, let driver else { return false }
    return driver.signalProcess(handle, number) == 0
  }

  /// Asks it to end, and all that it has started in its group: behind a shell or another wrapper is
  /// the program that is meant. `ended` follows when nobody has its channel any more.
  func stop(_ number: Int32) {
    guard !isForgotten else { return }
    isStopping = true
    _ = driver?.signalGroup(handle, number)
  }

  /// Ends it by force, and all that it has started in its group; `ended` follows.
  func kill() {
    guard !isForgotten else { return }
    _ = driver?.signalGroup(handle, SIGKILL)
    isStopping = false
    if end != nil { waitForLastWords() }
  }

  /// All of it, as one frame, or nothing.
  package func write(_ bytes: UnsafeRawBufferPointer) -> WriteResult {
    guard end == nil, let connection else { return .closed }
    let size = bytes.count + 4
    if loop.writer.queuedBytes(connection) + size > Self.queuedMax { flush() }
    let result = unsafe loop.writer.writeFrame(connection, bytes)
    if result == .accepted { written += size }
    return result
  }

  /// Hands what was written to the system now, to know how much of it that takes.
  func flush() {
    guard let connection else { return }
    if submitted < written {
      loop.writer.flush()
      if loop.connections.isOpen(connection) { submitted = written }
    }
    noteTaken()
  }

  private func noteTaken() {
    guard let connection, leftOver == nil else { return }
    taken = max(taken, submitted - loop.writer.queuedBytes(connection))
  }

  var hasExited: Bool { end != nil }

  /// The number of bytes that it has read. Costs a system call.
  var read: Int {
    guard leftOver == nil, loop.isRunning else { return leftOver?.position ?? taken }
    noteTaken()
    return max(taken - (driver?.countUnread(ofProcess: handle) ?? 0), 0)
  }

  /// Whether it has yet to read some of what it was sent.
  var isBehind: Bool { read < written }

  /// Nothing that is sent from here on counts as read.
  func takeUnreadBack() {
    guard leftOver == nil else { return }
    noteTaken()
    let bytes: [UInt8] = driver?.takeUnread(ofProcess: handle) ?? []
    leftOver = (max(taken - bytes.count, 0), bytes)
  }

  /// After its end. Behind a shell that a stop has ended, the program that is meant may read on.
  private func takeUnreadBackWhenUnused() {
    guard leftOver == nil, loop.isRunning else { return }
    if isStopping, isBehind, driver?.hasSurvivors(ofProcess: handle) == true {
      let timer: TimerID? = loop.timers.start(afterMilliseconds: Self.survivorsPauseMs) {
        [weak self] in self?.takeUnreadBackWhenUnused()
      }
      if timer != nil { return }
    }
    takeUnreadBack()
  }

  /// It is told that nothing follows what it was sent, by the end of its channel.
  func finishWriting() {
    if let connection { loop.writer.finishWriting(connection) }
  }

  /// What it says waits in its channel, for as long as it has nobody to say it to.
  func setHeard(_ isHeard: Bool) {
    self.isHeard = isHeard
    guard let connection else { return }
    if isHeard { loop.reader.resume(connection) } else { loop.reader.pause(connection) }
  }

  /// Ends it by force and tells nobody.
  package func endNow() {
    owner = nil
    if signal(SIGKILL) { return takeUnreadBack() }
    forget()
  }

  /// Its end has been seen. What it wrote before may still be in the channel.
  func exited(_ end: ProcessEnd) {
    guard self.end == nil, !isForgotten else { return }
    self.end = end
    guard owner != nil, isHeard, connection != nil else { return forget() }
    if !isStopping { waitForLastWords() }
    // Behind the other events of this poll, which may say that the system has taken more.
    loop.executeUnrefused { [self] in takeUnreadBackWhenUnused() }
  }

  private func waitForLastWords() {
    guard timer == nil else { return }
    timer = loop.timers.start(
      afterMilliseconds: Self.lastWordsMax
    ) { [weak self] in
      self?.timer = nil
      self?.forget()
    }
  }

  private func forget() {
    guard !isForgotten else { return }
    isForgotten = true
    if let timer { loop.timers.cancel(timer) }
    timer = nil
    loop.workers.processes[tag] = nil
    takeUnreadBack()
    driver?.freeProcess(handle)
    if let connection { loop.connections.reset(connection) }
    connection = nil
    owner?.ended(self, end ?? .unknown)
  }

  override package func received(_ id: ConnectionID, _ bytes: UnsafeRawBufferPointer) {
    unsafe owner?.received(self, bytes)
  }

  override package func writable(_ id: ConnectionID) { owner?.writable(self) }

  /// It has ended, or has shut its sending side down and lives on.
  override package func ended(_ id: ConnectionID) { loop.connections.reset(id) }

  override package func closed(_ id: ConnectionID, _ reason: CloseReason) {
    guard connection == id else { return }
    noteTaken()
    connection = nil
    if end != nil { return forget() }
    // One that has broken the framing can't be understood any more, and is ended. Any other may be
    // busy with what it has to do at its end.
    guard case .frameTooLarge = reason else { return }
    signal(SIGKILL)
    loop.limits.report(
      "process message size",
      "a worker process began a message of more than \(Self.frameMax >> 20) MiB, and was killed")
  }
}

extension WorkerRoom {
  /// Nothing on a channel says whether an answer follows, so any process that was sent a message
  /// may owe one, unless the program has said otherwise.
  var awaitsProcessAnswers: Bool {
    processes.values.contains { ($0.owner as? ProcessWorker)?.mayOweAnswers == true }
  }

  /// Handles the driver's event for the end of a process.
  func processExited(_ event: Event) {
    let end: ProcessEnd =
      event.flags & Event.processExited != 0
      ? .exited(code: event.status)
      : event.flags & Event.processSignaled != 0 ? .signaled(-event.status) : .unknown
    processes[UInt64(event.slot) << 32 | UInt64(event.length)]?.exited(end)
  }
}
