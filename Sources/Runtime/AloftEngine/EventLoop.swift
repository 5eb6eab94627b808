import AloftAtomics
package import AloftQueue
import AloftSystem
import Synchronization

/// One event loop. The class runs the iterations, sleeps, stops, and acts as an executor. All other
/// work belongs to the parts that `EventLoop+Parts.swift` lists.
///
/// Only the loop's thread may use a member, unless its comment allows any thread. The loop does no
/// I/O itself: a `Driver` supplies events and performs operations, on sockets or in a simulation.
@safe @usableFromInline
package final class EventLoop: @unchecked Sendable {
  // @unchecked: other threads use only constants, atomics, and what is set before the loop starts.

  // MARK: Read by every sender

  /// The loop's number in the process, which IDs contain.
  package let number: Int
  /// The loop's index among the loops of its runtime.
  package let position: Int
  package let options: EventLoopOptions
  package let driver: any Driver
  package let machine: Machine
  let entry: UnsafeMutablePointer<LoopTable.Entry>
  let transportStorage: Transport.Storage
  let threadLaneShared: ThreadLanes.Shared = .init()
  let stopRequested: Atomic<Bool> = .init(false)
  /// The loop no longer reads its inbox: see `LateWork`.
  let ended: Atomic<Bool> = .init(false)
  /// All loops of the runtime, including this one. The list is set before any of them starts.
  package private(set) var siblings: [EventLoop] = []
  /// Identifies the runtime. Unlike `siblings` it is never reset, so any thread may read it.
  private(set) var family: ObjectIdentifier?

  // MARK: Shared with other threads

  let lateWorkStorage: LateWork.Storage = .init()
  let rejectedWriteStorage: RejectedWrites.Storage = .init()
  let evictionShared: ConnectionEviction.Shared = .init()
  let closeReportShared: CloseReports.Shared = .init()
  let backlog: ParcelBacklog = .init()
  let departed: DepartedConnections = .init()
  package let posts: PostedCalls = .init()
  /// A runtime uses the holds of its first loop.
  package let holds: ShutdownHolds = .init()
  package private(set) var runtimeHolds: ShutdownHolds?
  package let tie: NodeLoopTie = .init()
  /// A shutdown or a listener's drain is cutting off clients of this loop.
  let hasCutOffClients: Atomic<Bool> = .init(false)
  /// The time at which a shutdown gives up the broadcasts that are still on their way here.
  let overdueMs: Atomic<UInt64> = .init(UInt64.max)
  /// The runtime's reports of errors and of enforced limits, which are set before the loop starts.
  package var uncaught: UncaughtErrors?
  package var limits: LimitLog = .init(output: { _ in })
  /// The last generation of connections, and the first of timers, when this loop was created.
  let generationBefore: UInt32
  let timerGenerationFirst: UInt32
  package let notes: LoopNotes = .init()
  package let statistics: LoopStatistics = .init()
  package let mailStatistics: MailStatistics = .init()
  package let activity: LoopActivity = .init()
  let depths: PublishedDepths = .init()
  let taskCauses: TaskCauses = .init()
  package let taskOwners: TaskOwners = .init()

  // MARK: Used by the loop's thread only

  /// The memory of the messages that this thread creates.
  package let messages: MessagePool
  let epochs: Epochs = .shared
  let epochSlot: Epochs.Slot
  package let workers: WorkerRoom = .init()
  package let handlerActors: HandlerActors = .init()
  package let shutdown: LoopShutdown = .init()
  let actorJobs: ActorJobRunner = .init()
  /// Called when a mailbox's handler has thrown, and the mailbox is suspended. Without this
  /// callback, the mailbox ends.
  package var onMailboxFailed: ((MailboxID, any Error) -> Void)?
  package private(set) lazy var descriptorWatches: DescriptorWatches = .init(self)
  package private(set) lazy var blockingJobs: BlockingJobs = .init(self)
  package private(set) lazy var connectionTimers: ProgramConnectionTimers = .init(self)
  private(set) lazy var roomLine: RoomLine = .init(self)
  private(set) lazy var outputReserve: OutputReserve = .init(self)

  // Handlers re-enter the parts, and a check for exclusive access would cost each message several
  // calls. The fields of a part's storage are private to that part's file.
  @safe @exclusivity(unchecked) var iteration: Iteration
  @safe @exclusivity(unchecked) var schedulerStorage: Scheduler.Storage = .init()
  @safe @exclusivity(unchecked) var workListStorage: WorkList.Storage = .init()
  @safe @exclusivity(unchecked) var timerStorage: Timers.Storage
  @safe @exclusivity(unchecked) var connectionStorage: Connections.Storage
  @safe @exclusivity(unchecked) var acceptorStorage: Acceptor.Storage = .init()
  @safe @exclusivity(unchecked) var closeReportStorage: CloseReports.Storage = .init()
  @safe @exclusivity(unchecked) var evictionStorage: ConnectionEviction.Storage = .init()
  @safe @exclusivity(unchecked) var proxyStorage: ProxiedConnections.Storage = .init()
  @safe @exclusivity(unchecked) var readerStorage: ConnectionReader.Storage = .init()
  @safe @exclusivity(unchecked) var framingStorage: FrameDecoder.Storage = .init()
  @safe @exclusivity(unchecked) var arenaStorage: ReceiveArena.Storage = .init()
  @safe @exclusivity(unchecked) var outputStorage: OutputBatch.Storage
  @safe @exclusivity(unchecked) var handshakeStorage: TLSHandshakes.Storage = .init()
  @safe @exclusivity(unchecked) var recordStorage: TLSRecords.Storage = .init()
  @safe @exclusivity(unchecked) var inboxReaderStorage: InboxReader.Storage = .init()
  @safe @exclusivity(unchecked) var sendBufferStorage: SendBuffers.Storage = .init()
  @safe @exclusivity(unchecked) var threadLaneStorage: ThreadLanes.Storage = .init()
  @safe @exclusivity(unchecked) var mailboxStorage: Mailboxes.Storage
  @safe @exclusivity(unchecked) var routerStorage: MessageRouter.Storage = .init()
  @safe @exclusivity(unchecked) var deliveryStorage: MailboxDelivery.Storage = .init()
  @safe @exclusivity(unchecked) var waiterStorage: WaitingSenders.Storage = .init()
  @safe @exclusivity(unchecked) var feederStorage: MailboxFeeders.Storage = .init()
  @safe @exclusivity(unchecked) var drainStorage: MailboxDrains.Storage = .init()
  @safe @exclusivity(unchecked) var deadLetterStorage: DeadLetters.Storage = .init()
  @safe @exclusivity(unchecked) var backlogLimitStorage: BacklogLimit.Storage = .init()
  @safe @exclusivity(unchecked) var homePoolStorage: HomePools.Storage = .init()
  @safe @exclusivity(unchecked) var remoteWays: RemoteWays = .init()
  /// Whether `outputReserve` holds messages. Checking this flag doesn't create the reserve.
  @safe @exclusivity(unchecked) var hasReservedOutput: Bool = false
  /// The message pool that the thread used before it became the loop's.
  private var poolBefore: UInt = 0

  package init(position: Int, loops: Int, options: EventLoopOptions, driver: any Driver)
    throws(AloftError)
  {
    guard let number = LoopTable.claim() else {
      throw AloftError(
        .loopLimit, "this process has \(ConnectionID.loopsMax) event loops, the maximum")
    }
    Fork.isWatched
    self.number = number
    unsafe entry = LoopTable.entries + number
    self.position = position
    self.options = options
    self.driver = driver
    machine = Machine(driver)
    messages = unsafe MessageMemory.makeLoopPool(arenaBytes: driver.arena.count)
    epochSlot = epochs.slot(loop: number)
    generationBefore = unsafe options.firstGeneration ?? entry.pointee.generation
    timerGenerationFirst = unsafe entry.pointee.timerGeneration
    let now: UInt64 = driver.now()
    iteration = Iteration(now: now, options: options)
    transportStorage = .init(position: position, loops: loops, options: options)
    timerStorage = .init(options: options, now: now, firstGeneration: timerGenerationFirst)
    connectionStorage = .init(driver: driver, lastGeneration: generationBefore)
    outputStorage = .init(firstNumber: options.firstBatch)
    mailboxStorage = .init(driver: driver, loop: number, slotsMax: options.mailboxesMax)
    arena.allocate()
    shutdown.loop = self
    unsafe entry.pointee.receiver.store(address, ordering: .releasing)
  }

  deinit {
    detachThreads()
    unsafe entry.pointee.generation = connections.lastGeneration
    unsafe entry.pointee.timerGeneration = timers.unusedGeneration
    arena.release()
    threadLanes.deallocate()
    messages.end()
    LoopTable.release(number)
  }

  private var address: UInt { unsafe UInt(bitPattern: Unmanaged.passUnretained(self).toOpaque()) }

  /// Introduces the loops of a runtime to this one, before any of them starts.
  package func setSiblings(_ loops: [EventLoop]) {
    siblings = loops
    runtimeHolds = loops.first?.holds
    family = loops.first.map { ObjectIdentifier($0) }
    for loop in loops where loop !== self { sendBuffers.add(for: loop) }
  }

  /// Breaks the reference cycle between a runtime's loops, after all of them have ended.
  package func forgetSiblings() {
    detachThreads()
    sendBuffers.removeAll()
    siblings = []
  }

  /// Makes the loop unreachable by its number, and waits for the threads that are still using it.
  private func detachThreads() {
    unsafe entry.pointee.receiver.store(0, ordering: .sequentiallyConsistent)
    ForeignThread.Visits(to: number).waitForEnd()
    threadLanes.discardAll()
  }

  // MARK: The thread

  /// Whether the calling thread is this loop's. Any thread may ask.
  @inline(__always)
  package var isCurrent: Bool {
    unsafe entry.pointee.thread.load(ordering: .relaxed) == ThreadLocal.address
  }

  /// Reads the driver's clock, in milliseconds. Any thread may call this.
  package var nowMs: UInt64 { driver.now() / nanosecondsPerTick }

  /// Makes the calling thread the loop's, before the driver runs.
  package func enterThread() {
    unsafe entry.pointee.loop = unsafe .passUnretained(self)
    unsafe entry.pointee.thread.store(ThreadLocal.address, ordering: .releasing)
    ThreadLocal.eventLoop = address
    poolBefore = MessageMemory.enter(messages.address)
    scheduler.noteDrivingTask()
  }

  /// Reverses `enterThread`, after the driver has run.
  package func leaveThread() {
    leaveEpoch()
    ThreadLocal.eventLoop = 0
    messages.flush()
    _ = MessageMemory.enter(poolBefore)
    unsafe entry.pointee.thread.store(0, ordering: .releasing)
    unsafe entry.pointee.loop = nil
  }

  @inline(__always)
  func preconditionOnLoop() {
    if !isCurrent { Self.calledOffLoop() }
  }

  // A release build would omit the text of a precondition.
  @inline(never)
  private static func calledOffLoop() -> Never {
    fatalError("called off the event loop's own thread: use EventLoop.execute")
  }
}
