import AloftAtomics
import AloftC
import AloftCluster
import AloftEngine
import AloftLinks
import AloftLog
import AloftMembership
import AloftSystem
import CAloft
import Synchronization

/// What an `aloft_node` points to.
@safe
final class ClusterHandle: OpaqueObject, @unchecked Sendable {
  // @unchecked: what may change is touched on the node's loop alone, or is atomic. `runtime` is the
  // application's to keep, until it has destroyed the node.
  let loop: EventLoop
  unowned let runtime: RuntimeHandle
  private var clientListenerNumber: Int?
  let callbacks: NodeCallbacks
  let owners = OwnerTable()
  /// Written before the application has the pointer.
  private(set) var address = ""
  private(set) var sessionAddress: String = ""
  private(set) var relay: SessionRelay!
  /// Nil before the beginning and after the end.
  private(set) var node: NodeEndpoint?
  /// Calls that may be given up, by the number that the application has.
  var calls: [UInt64: (call: CallID, answer: AnswerPromise)] = [:]
  let callsNamed = Atomic<UInt64>(0)
  /// Limits only the first admission. Later a node waits for its cluster as long as that takes.
  private var joinTimer: TimerID?
  private var leaving: [StatusPromise] = []
  /// Why it ends, unless it was asked to.
  private var end: AloftError?
  private let hasStopped = Atomic<Bool>(false)
  /// False if the loop has ended first.
  private let stopped = Future<Bool>()

  init(_ runtime: RuntimeHandle, _ loop: EventLoop, _ callbacks: NodeCallbacks) {
    self.runtime = runtime
    self.loop = loop
    self.callbacks = callbacks
  }

  static var parameter: StaticString { "node" }

  // MARK: The beginning

  /// On the loop.
  func begin(_ options: NodeOptionsGiven) throws {
    guard !runtime.isEnding else { throw AloftError.runtimeClosed }
    let loops = NodeLoops(home: try runtime.nodeLoop(), program: loop, all: runtime.loops)
    if options.cluster.sessionListen != nil { clientListenerNumber = try runtime.claimListener() }
    let (node, start): (NodeEndpoint, ClusterNode.Start)
    do {
      (node, _, start) = try NodeEndpoint.start(
        options.cluster, on: loops, names: runtime.names,
        clientListener: clientListenerNumber.map { UInt16($0) })
    } catch {
      closeListener()
      throw error
    }
    (self.node, relay) = (node, start.relay)
    address = start.address.description
    sessionAddress = node.clients?.address?.description ?? ""
    node.onEvent = { [self] event in handle(event) }
    node.channelTaker = self
    node.onEnd = { [self] hasStopped in
      if hasStopped { return didStop() }
      for done in exchange(&leaving, with: []) { done.complete(.runtimeClosed) }
      stopped.set(false)
    }
    if callbacks.servesCalls {
      unsafe node.onCall = { [self] call, bytes in
        // Other kinds are for what a Swift node has beyond this one.
        if call.kind == 0 { return unsafe callbacks.call(pointer, call, bytes) }
        _ = unsafe self.node?.refuse(
          call, code: 1, UnsafeRawBufferPointer(start: nil, count: 0))
      }
      node.onCancelled = { [self] call in unsafe callbacks.cancelled(pointer, call) }
    }
    joinTimer = loop.timers.start(afterMilliseconds: options.joinLimit) { [self] in
      joinTimer = nil
      sendHome { [self] node in
        guard let node, !node.hasJoined else { return }
        let failure = AloftError(
          ALOFT_ETIMEDOUT, "it could not join in time: \(node.joiningTrouble)")
        loops.toProgram { [self] in end = failure }
        node.departure.stopNode()
      }
    }
  }

  private func handle(_ event: NodeEvent) {
    if case .joined = event { cancelJoinTimer() }
    switch event {
    case .slotsChanged, .joined:
      if let node { owners.set(node.view.state.slots) }
    case .stopped(let reason):
      if reason == .left {
        for done in leaving { done.complete(nil) }
        leaving = []
      } else {
        end = AloftError(ALOFT_ENODE, reason.text)
      }
      return
    default: break
    }
    unsafe callbacks.event(pointer, event)
  }

  private func cancelJoinTimer() {
    if let timer: TimerID = joinTimer.take() { _ = loop.timers.cancel(timer) }
  }

  // MARK: The end

  /// On the loop; `on_stopped` follows when the directory is free.
  func stop() { sendHome { $0?.departure.stopNode() } }

  private func closeListener() {
    guard let number: Int = clientListenerNumber else { return }
    loop.acceptor.close(UInt16(number))
    runtime.freeListener(number)
  }

  private func didStop() {
    guard node != nil else { return }
    cancelJoinTimer()
    node?.channelTaker = nil
    node = nil
    let (left, called) = (leaving, calls)
    leaving = []
    calls = [:]
    for done in left { done.complete(.stopped) }
    for (_, call) in called { call.answer.complete(.failure(.stopped)) }
    closeListener()
    hasStopped.store(true, ordering: .releasing)
    unsafe callbacks.stopped(pointer, end)
    stopped.set(true)
  }

  /// Leaves, and tells `done` when it has, or why it hasn't.
  func leave(within milliseconds: UInt64, _ done: StatusPromise) {
    guard node != nil else { return done.complete(.stopped) }
    leaving.append(done)
    sendHome { [self] node in
      node?.request(.leave) { [self] outcome in
        guard let failure = AloftError(outcome) else { return }
        relay.loops.toProgram { [self] in giveUp(done, failure) }
      }
    }
    _ = loop.timers.start(
      afterMilliseconds: milliseconds
    ) { [self] in
      giveUp(
        done,
        AloftError(
          ALOFT_ETIMEDOUT,
          "its slots have not moved to the others in time; it continues to try"))
    }
  }

  private func giveUp(_ done: StatusPromise, _ failure: AloftError) {
    leaving.removeAll { $0 === done }
    done.complete(failure)
  }

  func destroy() throws {
    if EventLoop.ofThread != nil {
      guard hasStopped.load(ordering: .acquiring) else {
        throw AloftError(
          ALOFT_EBUSY,
          "the node has not stopped: call aloft_node_stop, and destroy it from on_stopped on")
      }
    } else {
      // A shutdown stops the node itself, when the requests in flight don't need it any more.
      let isOver: Bool = stopped.wait(until: Deadline(milliseconds: 0)) != nil
      if !hasStopped.load(ordering: .acquiring), !isOver, !runtime.isEnding {
        try loop.ask { [self] in stop() }
      }
      guard stopped.wait() else { throw AloftError.runtimeClosed }
    }
    unsafe try Self.takeBack(pointer)
  }
}

extension AloftError {
  static let stopped = AloftError(ALOFT_ECLOSED, "the node has stopped")

  /// Nil for what was done.
  init?(_ outcome: RequestOutcome) {
    guard let text = outcome.text else { return nil }
    let code =
      switch outcome {
      case .done: ALOFT_OK
      case .refused, .needed: ALOFT_EREFUSED
      case .unknownName: ALOFT_ENONAME
      case .busy: ALOFT_EAGAIN
      case .unknown: ALOFT_EUNDECIDED
      }
    self.init(code, text)
  }
}
