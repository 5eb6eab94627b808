internal import AloftAtomics
internal import AloftEngine
import Synchronization

/// Turns a connection's events into what an `async` reader and writer wait for. All state belongs
/// to the connection's loop.
final class ConnectionStream: AloftEngine.ConnectionHandler, LoopStream, @unchecked Sendable {
  // @unchecked: every access is on the loop's thread; the entries for tasks see to that.
  @safe @exclusivity(unchecked) private var id: ConnectionID?
  // What each message touches goes without the runtime's check that nobody else does: no method is
  // called again from within itself.
  @safe @exclusivity(unchecked) private var backlog = MessageBacklog()
  @safe @exclusivity(unchecked) private var isPaused = false
  @safe @exclusivity(unchecked) var waitCount: UInt32 = 0
  /// The peer has finished, or the connection is gone.
  private(set) var hasEnded = false
  private var failure: AloftError?
  /// Why the input has ended before it was complete, while output may go on.
  private var cut: InputCut?
  /// Any thread may ask.
  let isDraining = Atomic<Bool>(false)
  @safe @exclusivity(unchecked) private var reader: StreamReader<[UInt8]>?
  /// In its place, a task that waits for a line.
  @safe @exclusivity(unchecked) var lineReader: InputLines?
  /// A line was too long. Its beginning is gone, so its rest must not pass for another.
  var isWithinLongLine: Bool = false
  @safe @exclusivity(unchecked) private var writers = TurnQueue<Writer>()
  /// Set if the connection belongs to a pool, by any thread.
  let pooled = PooledStreamReference()
  /// The task that `listen` has started for it, until that has finished.
  var task: Task<Void, Never>?
  /// Any thread: the last reference to its `AsyncConnection` is gone.
  let isReleased: Atomic<Bool> = .init(false)
  /// Who else may answer the connection of that task.
  let otherWriters: OtherWriters = .init()
  /// The program has written since its last read, so the peer hasn't answered the last output.
  @safe @exclusivity(unchecked) private(set) var endsWithWrite: Bool = false
  let eventLoop: EventLoop
  /// A reader that has yet to be told of a shutdown.
  private var delayedEnd: Reply<Bool>?
  /// The connection's end has cancelled that task. Its reads and writes still give what had
  /// arrived, and then the connection's own error.
  private(set) var hasCancelledTask: Bool = false
  private var isBroken: Bool = false
  /// A read has given the task the end, or the error.
  private var hasReadEnd: Bool = false
  /// Counts how often reading was resumed, and wraps.
  private var resumptions: UInt8 = 0
  /// Runs from a reset until the task ends, or is cancelled.
  var graceTimer: LoopTimer?

  /// After a reset, a task that reads has this time for each message and for what follows the last.
  private static let readerGraceMs: UInt64 = 5_000
  /// One with nothing to read may be at its last message, but mostly waits for something else.
  private static let briefGraceMs: UInt64 = 500

  private enum InputCut {
    case unfinishedMessage, shutdown, closed

    var error: AloftError {
      switch self {
      case .unfinishedMessage: .unfinishedMessage
      case .shutdown: .runtimeClosed
      case .closed: AloftError(.closed, "the connection was closed before its peer had finished")
      }
    }
  }

  /// A task that waits for room. It may be cancelled.
  private struct Writer: Turn {
    let bytes: [UInt8]
    let reply: Reply<Void>
    var isOver: Bool { reply.isCompleted }
  }

  init(settings: ConnectionSettings, on eventLoop: EventLoop) {
    self.eventLoop = eventLoop
    var settings = settings
    settings.takesFrames = true
    super.init(settings: settings)
  }

  // MARK: From the loop

  override func opened(_ id: ConnectionID) { self.id = id }

  override func received(_ id: ConnectionID, _ bytes: UnsafeRawBufferPointer) {
    self.id = id
    if let reader {
      self.reader = nil
      noteRead()
      return reader.complete(.success(unsafe Array(bytes)))
    }
    unsafe backlog.append(bytes)
    if let lineReader { lineReader.goOn() } else { pooled.load()?.arrivedUnawaited() }
    limitBacklog()
  }

  override func receivedFrames(_ id: ConnectionID, _ frames: UnsafeRawBufferPointer) {
    self.id = id
    unsafe backlog.append(frames: frames)
    if let reader {
      self.reader = nil
      let message = backlog.popFirst()
      noteRead()
      reader.complete(.success(message))
    } else if let lineReader {
      lineReader.goOn()
    } else {
      pooled.load()?.arrivedUnawaited()
    }
    limitBacklog()
  }

  private func noteRead() {
    endsWithWrite = false
    pooled.load()?.read(hasMore: unsafe backlog.first != nil)
  }

  private func limitBacklog() {
    if backlog.byteCount >= Int(settings.highWater), !isPaused {
      isPaused = true
      if let id { AloftEngine.EventLoop.owner(of: id)?.reader.pause(id) }
      if isBroken { cancelTaskUnlessItReads() }
    }
  }

  override func ended(_ id: ConnectionID) { finish() }

  /// The messages before it can still be answered.
  override func endedWithinMessage(_ id: ConnectionID) { finish(.unfinishedMessage) }

  override func writable(_ id: ConnectionID) {
    guard let loop = AloftEngine.EventLoop.owner(of: id) else { return }
    while let writer = writers.first {
      let result = write(writer.bytes, id, loop)
      if result == .wouldBlock { break }
      writers.removeFirst()
      writer.reply.complete(result == .accepted ? .success(()) : .failure(closedError))
    }
  }

  /// What has arrived is still handed out and can be answered; the scope closes when it ends.
  override func draining(_ id: ConnectionID) {
    isDraining.store(true, ordering: .relaxed)
    AloftEngine.EventLoop.owner(of: id)?.reader.pause(id)
    finish(.shutdown)
  }

  override func closed(_ id: ConnectionID, _ reason: CloseReason) {
    let problem = AloftEngine.EventLoop.current?.records.channel(of: id)?.problem
    failure = failure ?? reason.error(settings, problem)
    finish(reason == .peer ? nil : .closed)
    endDelay()
    while let writer = writers.next() { writer.reply.complete(.failure(closedError)) }
    switch reason {
    case .system, .writeStalled: cancelTaskUnlessItReads()
    case .shutdown: cancelTask()
    case .local, .peer, .idleTimeout, .connectTimeout, .frameTooLarge: break
    }
    if let task { AloftEngine.EventLoop.current?.shutdown.waitFor(task, of: id) }
  }

  /// While reading is paused, `closed` doesn't come.
  override func broke(_ id: ConnectionID) {
    isBroken = true
    if isPaused || isDraining.load(ordering: .relaxed) { cancelTaskUnlessItReads() }
  }

  func taskEnded() {
    task = nil
    otherWriters.end()
    graceTimer.take()?.cancel()
  }

  /// Changes with each read of the task.
  var readingMark: Int { backlog.byteCount << 9 | Int(resumptions) << 1 | (hasReadEnd ? 1 : 0) }

  var hasTaskToCancel: Bool { task != nil && !hasCancelledTask }

  var graceMs: UInt64 {
    backlog.byteCount > 0 || hasReadEnd || isAwaited ? Self.readerGraceMs : Self.briefGraceMs
  }

  func cancelTask() {
    assert(!isAwaited, "a reader that waits would lose the messages that are still to come")
    guard let task, !hasCancelledTask else { return }
    hasCancelledTask = true
    task.cancel()
  }

  var isAwaited: Bool { reader != nil || lineReader != nil }

  /// The first end of the input is the one that counts.
  private func finish(_ cut: InputCut? = nil) {
    if !hasEnded { self.cut = cut }
    hasEnded = true
    lineReader?.goOn()
    guard let reader else { return }
    self.reader = nil
    reader.complete(readEnd().map { .failure($0) } ?? .success(nil))
  }

  /// For a reader that has come to the end: the error, unless the input was complete.
  func readEnd() -> AloftError? {
    hasReadEnd = true
    return failure ?? cut?.error
  }

  /// Delays a shutdown's error while somebody else may answer; see `OtherWriters`.
  func willThrow(_ error: any Error, on loop: EventLoop) async {
    guard otherWriters.ownTask != 0, isDraining.load(ordering: .relaxed) else { return }
    var waitedMs: UInt64 = 0
    while await delayEnd(by: error, on: loop, forChildrenMs: OtherWriters.pauseMs(after: waitedMs))
    {
      waitedMs += OtherWriters.pauseMs(after: waitedMs)
    }
  }

  /// Waits while others can write. Only a task itself can see its children, so this returns true
  /// after `pauseMs` if they are all that is left to wait for.
  private func delayEnd(
    by error: any Error, on loop: EventLoop, forChildrenMs pauseMs: UInt64
  ) async -> Bool {
    let wouldCancelTasks: Bool = otherWriters.endWouldCancelTasks
    let isOwnTask: Bool = otherWriters.ownTask == CurrentTask.address
    let mustLookAgain: Bool? = try? await loop.reply { [self] (reply: Reply<Bool>) in
      endDelay()
      guard isShutdown(error), let id, loop.core.connections.isOpen(id) else {
        return reply.complete(.success(false))
      }
      if isOwnTask { InterruptedTasks.add(otherWriters.ownTask, serving: Connection(id)) }
      delayedEnd = reply
      let dueMs: UInt64 = isOwnTask ? loop.core.nowMs + pauseMs : .max
      var isPauseOver: Bool = false
      loop.core.shutdown.awaitOtherWriters(of: id) { [self] in
        guard delayedEnd === reply, awaitsOtherWriters else { return false }
        if otherWriters.exist { return true }
        isPauseOver = wouldCancelTasks && loop.core.nowMs >= dueMs
        return wouldCancelTasks && !isPauseOver
      } then: { [self] in
        if delayedEnd === reply { endDelay(mustLookAgain: isPauseOver) }
      }
    } cancelled: { [self] _ in
      endDelay()
    }
    return mustLookAgain == true
  }

  /// See `ConnectionOptions.awaitsOtherWriters`.
  var awaitsOtherWriters: Bool { !settings.atEnd.contains(.ignoresOtherWriters) }

  private func endDelay(mustLookAgain: Bool = false) {
    delayedEnd.take()?.complete(.success(mustLookAgain))
  }

  /// On the loop: whether this is how a read has told the task of a shutdown.
  func isShutdown(_ error: any Error) -> Bool {
    hasReadShutdown && error as? AloftError == .runtimeClosed
  }

  /// On the loop: whether a read has told the task of a shutdown.
  var hasReadShutdown: Bool { cut == .shutdown && hasReadEnd }

  /// On the loop: whether this is what the connection has failed with, or would have said.
  func isOwn(_ error: any Error) -> Bool {
    guard let error = error as? AloftError else { return false }
    return [failure, cut?.error, closedError, .runtimeClosed, .unfinishedMessage].contains(error)
  }

  private var closedError: AloftError {
    failure ?? AloftError(.closed, "the connection is not open for writing")
  }

  // MARK: Reading, on the loop

  /// The next message that is there, without waiting.
  func take() -> [UInt8]? {
    let message = backlog.popFirst()
    if message != nil { noteRead() }
    goOnReading()
    return message
  }

  /// The same, where it lies until `drop()`.
  func peek() -> UnsafeRawBufferPointer? { unsafe backlog.first }

  func drop() {
    backlog.removeFirst()
    noteRead()
    goOnReading()
  }

  /// Drops the beginning of that message.
  func drop(bytes count: Int) {
    backlog.removeFirst(bytes: count)
    noteRead()
    goOnReading()
  }

  /// Has bytes be read again. Nothing else may be waiting.
  func putBack(_ bytes: [UInt8]) {
    assert(backlog.byteCount == 0, "bytes that are put back would follow later ones")
    unsafe bytes.withUnsafeBytes { unsafe backlog.append($0) }
    noteRead()
  }

  func checkSoleReader() {
    if isAwaited {
      fatalError("two tasks read one AsyncConnection: let one of them pass the messages on")
    }
  }

  private func goOnReading() {
    if isPaused, backlog.byteCount <= Int(settings.lowWater), let id,
      !isDraining.load(ordering: .relaxed)
    {
      isPaused = false
      resumptions &+= 1
      AloftEngine.EventLoop.owner(of: id)?.reader.resume(id)
    }
  }

  func wait(_ reply: StreamReader<[UInt8]>) {
    checkSoleReader()
    if let message = take() {
      reply.complete(.success(message))
    } else if hasEnded {
      reply.complete(readEnd().map { .failure($0) } ?? .success(nil))
    } else {
      reader = reply
    }
  }

  @inline(__always)
  nonisolated(nonsending) func next(on loop: EventLoop) async throws -> [UInt8]? {
    guard loop.isCurrent, hasCancelledTask else { return try await read(on: loop) }
    // Everything has arrived, so this wait ends by itself.
    return try await Reply.value(ended: .failure(AloftError.runtimeClosed)) { reply in
      waitCount &+= 1
      wait(.remote(reply))
    }.get()
  }

  func withdrawReader() -> StreamReader<[UInt8]>? { reader.take() }

  /// Any thread: a read or a write is cancelled. A pool is told at once, because the lease may end
  /// before the cancelled task runs again.
  func noteCancellation() { pooled.load()?.interrupted() }

  // MARK: Writing, on the loop

  /// False when it has to wait its turn.
  func tryWrite(_ bytes: [UInt8]) throws -> Bool {
    try checkSize(bytes)
    guard writers.first == nil, let id, let loop = AloftEngine.EventLoop.owner(of: id) else {
      if failure != nil || hasEnded && id == nil { throw closedError }
      return false
    }
    switch write(bytes, id, loop) {
    case .accepted: return true
    case .wouldBlock: return false
    case .closed: throw closedError
    }
  }

  private func checkSize(_ bytes: [UInt8]) throws {
    let limit: UInt32
    var count = bytes.count
    switch settings.framing {
    case .none, .custom: return
    case .lengthPrefixed(let max): limit = max
    case .lines(let max):
      limit = max
      let line = Self.withoutEnd(bytes)
      count = line.count
      guard !line.contains(0x0A) else {
        throw AloftError(
          .invalidOption, "a message with line ends would arrive as several: write each line alone")
      }
    }
    if count <= Int(limit) { return }
    throw AloftError(.messageTooLarge, "a message of \(count) bytes; the frame limit is \(limit)")
  }

  private static func withoutEnd(_ line: [UInt8]) -> ArraySlice<UInt8> {
    guard line.last == 0x0A else { return line[...] }
    let line = line.dropLast()
    return line.last == 0x0D ? line.dropLast() : line
  }

  private func write(
    _ bytes: [UInt8], _ id: ConnectionID, _ loop: AloftEngine.EventLoop
  ) -> WriteResult {
    let result: WriteResult = send(bytes, id, loop)
    guard result == .accepted else { return result }
    endsWithWrite = true
    pooled.load()?.wrote()
    return result
  }

  private func send(
    _ bytes: [UInt8], _ id: ConnectionID, _ loop: AloftEngine.EventLoop
  ) -> WriteResult {
    var bytes = bytes
    if case .lines = settings.framing, bytes.last != 0x0A { bytes.append(0x0A) }
    return unsafe bytes.withUnsafeBytes { buffer in
      if case .lengthPrefixed = settings.framing {
        return unsafe loop.writer.writeFrame(id, buffer)
      }
      return unsafe loop.writer.write(id, buffer)
    }
  }

  func write(_ bytes: [UInt8], on loop: EventLoop) async throws {
    try checkSize(bytes)
    try await loop.reply { reply in
      do {
        if try self.tryWrite(bytes) {
          reply.complete(.success(()))
        } else {
          self.writers.append(Writer(bytes: bytes, reply: reply))
        }
      } catch {
        reply.complete(.failure(error))
      }
    } cancelled: { reply in
      reply.complete(.failure(CancellationError()))
      self.writers.noteOver()
    } interrupted: {
      self.noteCancellation()
    }
  }
}

extension ConnectionStream: TaskInput {}
