import AloftAtomics
import AloftQueue
import AloftSystem
import Synchronization

/// Work from elsewhere, a word each. The low bits say what the word is.
extension EventLoop {
  package enum Tag {
    /// A retained `Job`.
    static let job: UInt = 0
    /// A Swift concurrency job of an actor.
    static let executor: UInt = 1
    /// A descriptor and its listener: an accepted connection handed from loop to loop.
    static let descriptor: UInt = 2
    /// A message and the reference to it.
    static let message: UInt = 3
    /// A Swift concurrency job of a task that prefers the loop.
    static let task: UInt = 4
    /// A retained `Job` that is run even when the loop has ended.
    static let sureJob: UInt = 5
    /// A retained `Parcel`: a message for many targets of the loop.
    static let parcel: UInt = 6
    /// A `MessagePacket`: small messages by value.
    static let packet: UInt = 7
    static let mask: UInt = 7
  }

  final class Job {
    let body: () -> Void
    /// It is the program's. The mailboxes first handle what has arrived before it.
    let followsMessages: Bool

    init(followsMessages: Bool = false, _ body: @escaping () -> Void) {
      self.body = body
      self.followsMessages = followsMessages
    }
  }

  /// Any thread: has `body` run on the loop, after what the same thread sent before. Never blocks.
  /// - Parameter followsMessages: whether earlier messages are handled first, as far as the time of
  ///   a turn allows, or need only have arrived.
  /// - Throws: `inboxFull` with the capacity, `closed` when the loop has ended.
  package func execute(
    followsMessages: Bool = false, _ body: sending @escaping () -> Void
  ) throws(AloftError) {
    let job = unsafe Unmanaged.passRetained(Job(followsMessages: followsMessages, body))
    let word = unsafe UInt(bitPattern: job.toOpaque())
    guard !stopRequested.load(ordering: .acquiring) || isCurrent else {
      unsafe job.release()
      throw AloftError(.closed, "the event loop has ended")
    }
    guard send(word) else {
      unsafe job.release()
      let text: String =
        "the event loop's inbox is full: it has room for \(options.inboxCapacity) jobs of other "
        + "threads and \(options.laneCapacity) of each other loop: wait for room"
      throw limits.rejection(by: "waiting jobs", AloftError(.inboxFull, text))
    }
  }

  /// Any thread: the same without a limit, for callers of whom each has at most one such job under
  /// way, such as a suspended task. After the loop's end the job is released unrun.
  package func executeUnrefused(_ body: sending @escaping () -> Void) {
    let word = unsafe UInt(bitPattern: Unmanaged.passRetained(Job(body)).toOpaque())
    sendUnrefused(word)
  }

  /// Any thread: the same, and after the loop's end `body` is run all the same: by the thread that
  /// sends it or by the loop's own, one at a time with all else that comes late.
  package func executeSurely(_ body: sending @escaping () -> Void) {
    let word = unsafe UInt(bitPattern: Unmanaged.passRetained(Job(body)).toOpaque())
    sendUnrefused(word | Tag.sureJob)
  }

  /// Any thread: runs a job of Swift concurrency, which can't be refused. After the loop's end such
  /// jobs run on threads of Swift's own, still one at a time.
  func enqueueJob(_ job: UnownedJob, _ tag: UInt) {
    let word = unsafe unsafeBitCast(job, to: UInt.self) | tag
    // Executors are unowned: the job may hold the last reference to this loop, and after the end
    // it may run, and drop it, before this call has returned.
    let hold = isCurrent ? nil : unsafe Unmanaged.passRetained(self)
    if unsafe hold == nil { taskCauses.note(word, causedBy: activity.call) }
    sendUnrefused(word)
    unsafe hold?.release()
  }

  func sendUnrefused(_ word: UInt) {
    if send(word, unrefused: true) { return }
    spill(word)
  }

  /// Behind all that is in the inbox.
  @inline(never)
  func spill(_ word: UInt) {
    overflow.push(word)
    driver.wake()
    if ended.load(ordering: .sequentiallyConsistent) { serveLateWords() }
  }

  /// False when there is no room. What a sibling may not be refused waits there, behind what it
  /// has gathered for this loop.
  private func send(_ word: UInt, unrefused: Bool = false) -> Bool {
    if isCurrent, !ended.load(ordering: .relaxed) {
      unsafe hot.pointee.jobs.append(word)
      workCame()
      return true
    }
    defer {
      if ended.load(ordering: .sequentiallyConsistent) { serveLateWords() }
    }
    let result =
      // What runs late on a loop's own thread is nobody's lane.
      if let from = EventLoop.current, from !== self, from.family == family,
        from.position < siblings.count, siblings[from.position] === from
      {
        push(word, from: from, unrefused: unrefused)
      } else {
        pushShared(word)
      }
    switch result {
    case .accepted: return true
    case .acceptedMustWake:
      driver.wake()
      return true
    case .full: return false
    }
  }

  private func push(_ word: UInt, from sibling: EventLoop, unrefused: Bool) -> PushResult {
    if sibling.ended.load(ordering: .relaxed) {
      // It has handed over what it had gathered, and gathers no more.
      return overflow.isEmpty ? sibling.push(word, to: self) : .full
    }
    if sibling.sendBehindMessages(word, to: self) { return .accepted }
    // After the end, what the lane has no room for is in the overflow.
    if ended.load(ordering: .relaxed) {
      return overflow.isEmpty ? sibling.push(word, to: self) : .full
    }
    let result = sibling.push(word, to: self)
    return result == .full && unrefused && sibling.keep(word, for: self) ? .accepted : result
  }

  /// On the loop: tasks that are resumed until `endHandOver` run before the other jobs.
  func beginHandOver() { unsafe hot.pointee.jobs.handsOver += 1 }
  func endHandOver() { unsafe hot.pointee.jobs.handsOver -= 1 }

  @inline(__always)
  var hasJobs: Bool {
    unsafe hasOwnJobs || hot.pointee.mail.ready.count > 0 || !inbox.isEmpty || !overflow.isEmpty
      || hasThreadLanes && hasThreadLaneEntries()
  }

  @inline(__always)
  var hasOwnJobs: Bool { unsafe hot.pointee.jobs.count > 0 || hot.pointee.parcel != nil }

  /// On the loop: whether work that is done at once, instead of by `execute`, would overtake a
  /// closure. A task that waits for its turn has asked for nothing yet.
  package var hasQueuedClosures: Bool { unsafe hot.pointee.jobs.closures > 0 }

  /// Runs what waits, and what that adds, up to a turn's fair share: jobs, what has come in, and
  /// mailboxes, in rounds, so that none of them waits until another has no more to do. Each of them
  /// makes some progress in a turn, whatever time the others have taken.
  func runJobs() {
    var jobs = Self.jobsPerTurn
    var messages = Self.messagesPerTurn
    let now = driver.now()
    let limit = timeShare(at: now)
    unsafe hot.pointee.clock.begin(at: now, for: limit)
    unsafe hot.pointee.endsTurnEarly = false
    repeat {
      jobs -= runRound(atMost: jobs)
      // What isn't taken in holds its senders up.
      let received = unsafe hot.pointee.jobs.ordered < Self.jobsPerTurn ? receiveWords() : 0
      if received > 0 {
        unsafe hot.pointee.hasArrivals = true
        tellOfRoom()
      }
      if unsafe hot.pointee.mail.ready.count > 0 { messages -= serveMailboxes(messages) }
      flushOutboxes()
      if received == 0, unsafe !hasOwnJobs && hot.pointee.mail.ready.count == 0 { break }
    } while unsafe jobs > 0 && messages > 0 && !hot.pointee.endsTurnEarly
      && !hot.pointee.clock.isOver && !isTimeUp(after: 1)
    if jobs < Self.jobsPerTurn || messages < Self.messagesPerTurn {
      unsafe hot.pointee.lastWork = unsafe hot.pointee.now
    }
    if unsafe hot.pointee.work.count > 0 { runWork() }
  }

  /// As many nanoseconds as the turn has taken so far, for each of its calls may have left work.
  @inline(__always)
  func timeShare(at now: UInt64) -> UInt64 {
    unsafe min(max(TurnClock.turnMax, now &- hot.pointee.now), Self.jobTimeMax)
  }

  /// Runs the jobs that wait at this moment; returns how many.
  func runRound(atMost limit: Int) -> Int {
    if let parcel = unsafe hot.pointee.parcel.take() {
      deliver(parcel)
      if unsafe hot.pointee.parcel != nil { return 1 }
    }
    let round = unsafe min(hot.pointee.jobs.count, limit)
    var done = 0
    while done < round, let word = unsafe hot.pointee.jobs.popFirst() {
      done += 1
      run(word)
      let weight = word & Tag.mask == Tag.message ? 1 : TurnClock.jobWeight
      if unsafe hot.pointee.parcel != nil || isTimeUp(after: weight) || hot.pointee.clock.isOver {
        break
      }
    }
    return done
  }

  /// Answers how many jobs and messages came. Those that found the inbox full come behind what was
  /// in it, and don't wait until it's empty, which it may never be.
  private func receiveWords() -> Int {
    overflow.isEmpty ? drainInbox(atMost: Self.itemsPerRound) : receiveOverflow()
  }

  @inline(never)
  private func receiveOverflow() -> Int {
    // Each source has its share of a drain, so the fullest has been emptied once by then.
    let sources = max(siblings.count, 1)
    let fullest = max(options.inboxCapacity, options.laneCapacity)
    let limit: Int = sources * fullest * 2 * MessagePacket.messagesMax
    // A sender that is preempted between claiming a slot and filling it hides the words behind it.
    // The overflow must not overtake those, so it waits for a later round.
    var mark: UInt = inbox.foreignMark
    var received = drainInbox(atMost: limit)
    guard inbox.hasTakenForeign(upTo: mark) else { return received }
    // A thread that sends without a pause would keep the overflow from ever being found empty, and
    // all threads out of the inbox. So it is taken until nothing has come in between.
    var lists: [UInt] = []
    repeat {
      lists.append(overflow.take())
      mark = inbox.foreignMark
      received += drainInbox(atMost: limit)
      // Only a claim between the two marks can make the loop itself wait.
      while !hasTakenFromThreads(upTo: mark) {
        usleep(50)
        received += drainInbox(atMost: limit)
      }
    } while lists.count < Self.overflowTakesMax && !overflow.reopen()
    for list in lists {
      overflow.handOut(list) { word in
        received += 1
        arrived(word)
      }
    }
    return received
  }

  /// A message goes to its mailbox at once, unless it would overtake a job or a broadcast that came
  /// before it. A task that only resumes holds up no message.
  private func arrived(_ word: UInt) {
    switch word & Tag.mask {
    case Tag.executor, Tag.task, Tag.descriptor: unsafe hot.pointee.jobs.append(word)
    case Tag.message where !isOrdering, Tag.packet where !isOrdering: run(word)
    default: unsafe hot.pointee.jobs.appendInOrder(word)
    }
  }

  @inline(__always)
  var isOrdering: Bool { unsafe hot.pointee.jobs.ordered > 0 || hot.pointee.parcel != nil }

  private func drainInbox(atMost limit: Int) -> Int {
    if hasThreadLanes { return drainInboxAndThreadLanes(atMost: limit) }
    var inlineCount: Int = 0
    let received: Int = unsafe drain(atMost: limit) { words in
      unsafe takeWords(into: words) {
        inlineCount &+= 1
        return messages.allocate(count: $0)
      }
    }
    noteInlineMessages(inlineCount)
    return received
  }

  /// The siblings and the threads each have their share.
  @inline(never)
  private func drainInboxAndThreadLanes(atMost limit: Int) -> Int {
    var received: Int = unsafe drain(atMost: limit) { unsafe inbox.drainSiblings(into: $0) }
    var (inlineCount, ofRing, ringWords): (Int, Int, Int) = (0, 0, 0)
    received += drainThreadLanes(atMost: limit) { most in
      // A word may be a packet of many messages.
      guard ofRing < limit else { return 0 }
      var count: Int = 0
      ofRing += unsafe drain(atMost: 0) { words in
        count = unsafe inbox.drainForeign(into: .init(rebasing: words.prefix(most))) {
          resolve($0, at: $1) {
            inlineCount &+= 1
            return messages.allocate(count: $0)
          }
        }
        return count
      }
      ringWords += count
      return count
    }
    noteInlineMessages(inlineCount)
    return received + ofRing - ringWords
  }

  /// Takes in what `take` fills a buffer with, at least once, until it has no more or the limit is
  /// reached.
  @inline(__always)
  private func drain(
    atMost limit: Int, _ take: (UnsafeMutableBufferPointer<UInt>) -> Int
  ) -> Int {
    unsafe withUnsafeTemporaryAllocation(of: UInt.self, capacity: Self.drainMax) { words in
      var received = 0
      repeat {
        let most = unsafe hot.pointee.getsPackets ? Self.packetsMax : Self.drainMax
        let count = unsafe take(.init(rebasing: words[..<most]))
        let items = unsafe sort(words, count)
        if count > 0 { unsafe hot.pointee.getsPackets = items > count }
        received += items
        if count < most { break }
      } while received < limit
      return received
    }
  }

  /// Takes words in, as `arrived` does. Answers how many jobs and messages they are.
  private func sort(_ words: UnsafeMutableBufferPointer<UInt>, _ count: Int) -> Int {
    // Each header's line is in the sender's cache. Writing to all of them first has the lines come
    // at the same time; one after the other, each would be waited for.
    let tick = unsafe UInt32(truncatingIfNeeded: hot.pointee.tick)
    for index in 0..<count {
      let word = unsafe words[index]
      if word & Tag.mask == Tag.message {
        let block = MessageBlock(address: word & ~Tag.mask)
        unsafe block.header.pointee.arrived = tick
      }
    }
    // The mailboxes that they are for are many, too, and may be in no cache.
    for index in 0..<count {
      let word = unsafe words[index]
      if word & Tag.mask == Tag.message {
        let block = MessageBlock(address: word & ~Tag.mask)
        unsafe hot.pointee.mail.table.prefetch(block.header.pointee.target)
        unsafe Prefetch.line(at: block.header.pointee.bytes)
      }
    }
    var items = count
    var isDirect = !isOrdering
    for index in 0..<count {
      let word = unsafe words[index]
      if word & Tag.mask == Tag.message, isDirect {
        deliver(MessageBlock(address: word & ~Tag.mask))
        continue
      }
      if word & Tag.mask == Tag.packet { items += MessagePacket(word: word).messageCount - 1 }
      arrived(word)
      isDirect = !isOrdering
    }
    return items
  }

  private static let overflowTakesMax: Int = 8
  private static let jobsPerTurn = 4_096
  private static let messagesPerTurn = 16_384
  /// Nanoseconds for jobs in a turn whose sockets have taken as long, or longer.
  private static let jobTimeMax: UInt64 = 16_000_000
  /// Jobs and messages taken in before the mailboxes they are for are served.
  private static let itemsPerRound = 1_024
  /// Words of a temporary buffer: above 1,024 bytes it would come from the heap, each turn.
  private static let drainMax = 128
  /// Words taken at a time when there are packets among them: those have the messages of a round.
  private static let packetsMax = 16

  private func run(_ word: UInt) {
    switch word & Tag.mask {
    case Tag.job, Tag.sureJob:
      let job = Self.take(job: word)
      if job.followsMessages {
        noteStep()
        if unsafe hot.pointee.hasArrivals { catchUpWithMessages() }
      }
      activity.begin(LoopCall(.job))
      job.body()
      activity.end()
    case Tag.executor, Tag.task:
      unsafe hot.pointee.mail.isInTaskJob = true
      taskOwners.noteRunning(word)
      activity.begin(taskCauses.take(word))
      runTaskJob(word)
      activity.end()
      unsafe hot.pointee.mail.isInTaskJob = false
    case Tag.message:
      let block = MessageBlock(address: word & ~Tag.mask)
      unsafe block.header.pointee.arrived = UInt32(truncatingIfNeeded: hot.pointee.tick)
      unsafe hot.pointee.hasArrivals = true
      deliver(block)
    case Tag.packet:
      unsafe hot.pointee.hasArrivals = true
      deliver(MessagePacket(word: word))
    case Tag.parcel:
      unsafe hot.pointee.hasArrivals = true
      deliver(Parcel.take(word))
    default:
      adopt(descriptor: Int32(truncatingIfNeeded: word >> 16), listener: UInt16(word >> 3 & 0xFF))
      admitArrivals()
    }
  }

  private static func take(job word: UInt) -> Job {
    let pointer = unsafe UnsafeRawPointer(bitPattern: word & ~Tag.mask)!
    return unsafe Unmanaged<Job>.fromOpaque(pointer).takeRetainedValue()
  }

  // MARK: Connections from a listener that all loops share

  /// Deals accepted descriptors out in turn.
  func handed(descriptor: Int32, listener: UInt16) {
    let target = siblings.isEmpty ? self : siblings[nextTarget()]
    let word = UInt(UInt32(bitPattern: descriptor)) << 16 | UInt(listener) << 3 | Tag.descriptor
    if target === self || !target.send(word) { adopt(descriptor: descriptor, listener: listener) }
  }

  private func adopt(descriptor: Int32, listener: UInt16) {
    guard unsafe Int(listener) < hot.pointee.listeners.count,
      unsafe hot.pointee.listeners[Int(listener)] != nil
    else {
      driver.discard(descriptor: descriptor)
      return
    }
    switch driver.adopt(descriptor: descriptor) {
    case .success(let slot): arrived(slot, listener: listener)
    case .failure(let status), .invalidAddress(let status):
      driver.discard(descriptor: descriptor)
      unsafe refused(Event(.refused, tag: listener, status: status))
    }
  }

  private func nextTarget() -> Int {
    let target = unsafe hot.pointee.nextSibling
    unsafe hot.pointee.nextSibling = target + 1 == siblings.count ? 0 : target + 1
    return target
  }

  private func runTaskJob(_ word: UInt) {
    let job = unsafe unsafeBitCast(word & ~Tag.mask, to: UnownedJob.self)
    if word & Tag.mask == Tag.task {
      unsafe run(job, on: asUnownedTaskExecutor())
    } else {
      actorJobs.run(job, on: self)
    }
  }

  /// Handles a word that came after the end. A job that is waited for must answer when it is
  /// released.
  func serveLate(_ word: UInt) {
    switch word & Tag.mask {
    case Tag.job:
      let pointer = unsafe UnsafeRawPointer(bitPattern: word)!
      unsafe Unmanaged<Job>.fromOpaque(pointer).release()
    case Tag.sureJob: Self.take(job: word).body()
    case Tag.executor, Tag.task: runTaskJob(word)
    case Tag.message:
      deadLetter(MessageBlock(address: word & ~Tag.mask))
    case Tag.packet:
      let packet = MessagePacket(word: word)
      mailStatistics.deadLetters.add(UInt64(packet.messageCount))
      MessageBlock.release(packet.block)
    case Tag.parcel: Parcel.take(word).drop(on: self)
    default:
      driver.discard(descriptor: Int32(truncatingIfNeeded: word >> 16))
    }
  }
}
