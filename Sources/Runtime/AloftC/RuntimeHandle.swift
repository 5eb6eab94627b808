import AloftAtomics
package import AloftEngine
import AloftSystem
import AloftUV
import CAloft
import CUV
import Synchronization

/// What an `aloft_runtime` points to.
@safe
package final class RuntimeHandle: OpaqueObject, @unchecked Sendable {
  // @unchecked: `onEnded` is written before the loops hear of the end, which alone read it.
  package let loops: [EventLoop]
  let listeners: Listeners
  package let names: Names
  private let nodeThread: NodeThread
  /// That of `names`.
  let looker: NameLooker
  /// The addresses of `loops`, for calls that count no reference.
  private let addresses: UnsafeMutableBufferPointer<UInt>
  /// Nil for an attached runtime.
  private let group: LoopGroup?
  private let isShutDown = Atomic<Bool>(false)
  private let hasEnded = Atomic<Bool>(false)
  private let ended = Future<Void>()
  private var onEnded: Callback<aloft_task>?
  /// The thread that is calling `onEnded`, which is no loop's any more.
  private let notifier = Atomic<UInt>(0)

  private init(
    _ loops: [EventLoop], _ names: Names, _ nodeThread: NodeThread, _ options: LoopGroupOptions,
    _ group: LoopGroup? = nil
  ) {
    self.nodeThread = nodeThread
    self.loops = loops
    self.names = names
    looker = names.looker
    unsafe addresses = .allocate(capacity: loops.count)
    _ = unsafe addresses.initialize(from: loops.map { UInt(bitPattern: ObjectIdentifier($0)) })
    self.group = group
    listeners = Listeners(loops, options)
  }

  deinit { unsafe addresses.deallocate() }

  convenience init(_ options: LoopGroupOptions) throws(AloftError) {
    try Self.checkProcess()
    let group = try LoopGroup(options)
    self.init(group.loops, group.names, group.nodeThread, options, group)
    // The threads are joined before the runtime is freed, so neither this nor the closures below
    // are called later. Holding it would make a circle through the loops.
    group.whenEnded { [unowned self] in didEnd() }
  }

  convenience init(
    host: UnsafeMutablePointer<uv_loop_s>, _ options: LoopGroupOptions
  ) throws(AloftError) {
    try Self.checkProcess()
    let hosted = unsafe try HostedLoop(host: host, options)
    self.init([hosted.loop], hosted.names, hosted.nodeThread, options)
    hosted.whenEnded { [unowned self] in didEnd() }
  }

  package static var parameter: StaticString { "runtime" }

  @inline(__always)
  package static func checkProcess() throws(AloftError) { if Fork.isChild { throw .forked } }

  // MARK: Threads

  /// The loop whose thread this is, if it is one of ours.
  var here: EventLoop? { unsafe unretainedHere?.takeUnretainedValue() }

  @inline(__always)
  private var unretainedHere: Unmanaged<EventLoop>? {
    let address: UInt = ThreadLocal.eventLoop
    guard let current = unsafe UnsafeRawPointer(bitPattern: address) else { return nil }
    let loop: Unmanaged<EventLoop> = unsafe .fromOpaque(current)
    let position: Int = unsafe loop._withUnsafeGuaranteedRef { $0.position }
    guard unsafe position < addresses.count, unsafe addresses[position] == address else {
      return nil
    }
    return unsafe loop
  }

  func onLoop(isQuery: Bool = false) throws(AloftError) -> EventLoop {
    unsafe try onLoopUnretained(isQuery: isQuery).takeUnretainedValue()
  }

  @inline(__always)
  func onLoopUnretained(isQuery: Bool = false) throws(AloftError) -> Unmanaged<EventLoop> {
    guard let loop: Unmanaged<EventLoop> = unsafe unretainedHere else { throw noLoop(isQuery) }
    return unsafe loop
  }

  @inline(never)
  private func noLoop(_ isQuery: Bool) -> AloftError {
    .wrongThread(
      "the calling thread is no event loop of this runtime: use aloft_execute",
      isLogged: !isQuery && !loops.contains { $0.hasEnded })
  }

  package func loop(at index: UInt32) throws(AloftError) -> EventLoop { try loops.at(index) }

  /// The index of the loop with that number, to which `what` belongs.
  func position(ofLoop number: Int, _ what: StaticString) throws(AloftError) -> Int {
    guard let loop = loops.first(where: { $0.number == number }) else {
      throw AloftError(ALOFT_ECLOSED, "the \(what) doesn't belong to this runtime")
    }
    return loop.position
  }

  /// The loop of the thread for its nodes. Must be called on one of its own loops.
  package func nodeLoop() throws(AloftError) -> EventLoop { try nodeThread.loop() }

  /// An index for a listener of a node's own.
  package func claimListener() throws(AloftError) -> Int { try listeners.claim() }

  package func freeListener(_ index: Int) { listeners.free(index) }

  // MARK: The end

  func shutDown(
    drainMax: UInt32, _ task: aloft_task?, _ context: UnsafeMutableRawPointer?
  ) throws(AloftError) {
    guard !isShutDown.exchange(true, ordering: .acquiringAndReleasing) else {
      throw .runtimeClosed
    }
    if unsafe task != nil { unsafe onEnded = try Callback(task, context, "on_ended") }
    guard drainMax == 0 else { return RuntimeShutdown.begin(loops, within: UInt64(drainMax)) }
    for loop in loops { loop.requestStop() }
  }

  private func didEnd() {
    hasEnded.store(true, ordering: .releasing)
    if let end = unsafe onEnded {
      notifier.store(UInt(pthread_self()), ordering: .relaxed)
      unsafe end.function(Int32(ALOFT_OK), end.context)
      // An attached runtime may have been destroyed by the call, but is held by the caller.
      notifier.store(0, ordering: .relaxed)
    }
    ended.set(())
  }

  private var isNotifier: Bool { notifier.load(ordering: .relaxed) == UInt(pthread_self()) }

  /// What the shutdown has cut off, once the runtime has ended.
  func report(within milliseconds: UInt32) throws(AloftError) -> ShutdownReport {
    let isInEnd: Bool = hasEnded.load(ordering: .acquiring) && (group == nil || isNotifier)
    if !isInEnd { try wait(within: milliseconds) }
    return ShutdownReport(of: loops)
  }

  /// - Parameter milliseconds: `.max` for no limit.
  func wait(within milliseconds: UInt32 = .max) throws(AloftError) {
    guard group != nil else {
      throw AloftError(
        ALOFT_ENOTSUP, "an attached runtime ends in the application's own uv_run: call that")
    }
    try EventLoop.checkMayBlock()
    guard !isNotifier else {
      throw AloftError(
        ALOFT_EWRONGTHREAD, "on_ended is a part of the runtime's end, and can't wait for it")
    }
    guard ended.wait(until: Deadline(milliseconds: milliseconds)) == nil else { return }
    let state: String =
      isEnding ? "its shutdown goes on" : "nobody has called aloft_runtime_shutdown"
    throw AloftError(ALOFT_ETIMEDOUT, "the runtime hasn't ended in \(milliseconds) ms: \(state)")
  }

  /// Ends what still runs; the last reference of the application's goes.
  func destroy() throws(AloftError) {
    if let group {
      guard !loops.contains(where: { $0 === EventLoop.ofThread }), !isNotifier else {
        throw AloftError(
          ALOFT_EWRONGTHREAD,
          "the calling thread is an event loop of this runtime: use another one")
      }
      isShutDown.store(true, ordering: .releasing)
      group.stopAndJoin()
    } else if !hasEnded.load(ordering: .acquiring) {
      throw AloftError(
        ALOFT_EBUSY,
        "the attached runtime has not ended: shut it down, and call uv_run until it has")
    }
    unsafe Unmanaged.passUnretained(self).release()
  }

  package var isEnding: Bool { isShutDown.load(ordering: .acquiring) }
}

extension [EventLoop] {
  /// The loop that a caller names by its index.
  func at(_ index: UInt32) throws(AloftError) -> EventLoop {
    guard index < count else {
      throw AloftError(
        ALOFT_ENOENT, "loop must be below \(count), the runtime's number of loops, not \(index)")
    }
    return self[Int(index)]
  }
}
