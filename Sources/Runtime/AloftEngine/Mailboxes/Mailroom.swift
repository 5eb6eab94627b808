import AloftAtomics
import AloftQueue

/// All that a loop's thread keeps for mailboxes: its own, and what it sends to those of others.
@safe
struct Mailroom: ~Copyable {
  var table: MailboxTable
  let gates: MailboxGates
  /// Slots of mailboxes with messages to be served, each at most once.
  var ready = WordQueue()
  /// Slots of mailboxes whose `closed` is to be told.
  var finished: [UInt32] = []
  /// What was made last of a user's handler, for as long as some mailbox keeps it.
  var madeOf: ObjectIdentifier?
  var made: Unmanaged<MailboxHandler>?
  /// Handlers that were replaced while they may still be on the stack.
  var retired: [Unmanaged<MailboxHandler>] = unsafe []
  /// Options are few and mailboxes many: each set is kept once, and mailboxes name it by number.
  var options = SharedValues<MailboxLimits>()
  /// What few mailboxes need, by slot.
  var extras: [UInt32: MailboxExtras] = [:]
  /// The mailboxes whose backlog is above `BacklogLimit.bytesMax`, by slot.
  var congested: [UInt32: Congestion] = [:]
  /// Drained ones whose siblings' last messages are still awaited, and those of the round that is
  /// under way.
  var unfenced: [MailboxID] = []
  var fencing: [MailboxID] = []
  var fencesLeft = 0
  /// How many mailboxes keep a connection's reads paused, by its ID.
  var pauses: [UInt64: Int] = [:]
  var outboxes: OutboxTable
  var creditCache: CreditCache
  /// Marks that were crossed and not yet told.
  var pressed: [(MailboxID, Bool)] = []
  /// Also while the task asks to go on elsewhere, when Swift has no current task any more.
  var isInTaskJob: Bool = false
  /// The `CurrentTask.address` with which the thread has entered the loop.
  var drivingTask: UInt = 0
  /// Slots of mailboxes for which senders wait while others hold credits.
  var waited: Set<UInt32> = []
  var watchesWaiters = false
  /// Slots of mailboxes whose handlers took nothing of what waits.
  var left: [UInt32] = []
  var closedHooks: [(MailboxID, MailboxCloseReason) -> Void] = []

  /// There is something that handlers have yet to be told.
  var hasNews: Bool { unsafe !finished.isEmpty || !pressed.isEmpty || !retired.isEmpty }

  init(driver: any Driver, number: Int, slotsMax: Int) {
    gates = MailboxGates(loop: number)
    table = MailboxTable(driver: driver, gates: gates, slotsMax: slotsMax)
    outboxes = OutboxTable()
    creditCache = CreditCache()
  }
}

/// Messages that a loop has gathered for one sibling and not yet handed over.
@safe
struct Outbox: ~Copyable {
  /// Messages are handed over when this number is gathered, at the latest.
  static let gatherMax = 64
  /// More than the lane takes waits here, in order. From about this many messages on, parcels count
  /// towards the sibling's backlog.
  static let messagesMax = 1 << 16

  let target: Unmanaged<EventLoop>
  var words: UnsafeMutablePointer<UInt>
  var capacity = Outbox.gatherMax * 2
  /// The first of those that wait, and how many do.
  var head = 0
  var count = 0
  /// Messages gathered since they were last handed over.
  var gathered = 0
  /// Messages that wait, where each packet counts as full.
  private var load = 0
  /// What the last word stands for, as long as more may be added.
  private(set) var packet: MessagePacket?
  var listed = false
  /// Once a task has sent through it, its words take the ring that all threads share, in which a
  /// task's messages keep their order wherever it runs. The mark is behind the last of them. Nil
  /// while they take the lane.
  var ringMark: UInt?
  /// Some of its words may be in the sibling's overflow.
  var hasSpilled: Bool = false

  init(_ target: EventLoop) {
    unsafe self.target = unsafe .passUnretained(target)
    unsafe words = .allocate(capacity: Outbox.gatherMax * 2)
  }

  deinit { unsafe words.deallocate() }

  @inline(__always)
  var isFull: Bool { load >= Self.messagesMax }

  @inline(__always)
  mutating func append(_ word: UInt) {
    if head &+ count == capacity { makeRoom() }
    unsafe words[head &+ count] = word
    count &+= 1
    gathered &+= 1
    load &+= Self.load(of: word)
    packet = nil
  }

  /// Begins a packet with a small message, behind all that waits.
  @inline(never)
  mutating func packAnew(
    _ bytes: UnsafeRawBufferPointer, _ entry: MessagePacket.Entry, _ pool: MessagePool
  ) {
    let fresh = MessagePacket(pool)
    _ = unsafe fresh.append(bytes, entry)
    append(fresh.word)
    packet = fresh
  }

  /// Adds a small message to the packet at the end. False when there is none with room.
  @inline(__always)
  mutating func pack(_ bytes: UnsafeRawBufferPointer, _ entry: MessagePacket.Entry) -> Bool {
    guard let packet, unsafe packet.append(bytes, entry) else { return false }
    gathered &+= 1
    return true
  }

  @inline(__always)
  private static func load(of word: UInt) -> Int {
    word & EventLoop.Tag.mask == EventLoop.Tag.packet ? gatherMax : 1
  }

  @inline(never)
  private mutating func makeRoom() {
    if head >= capacity / 2 {
      unsafe words.update(from: words + head, count: count)
    } else {
      let larger = UnsafeMutablePointer<UInt>.allocate(capacity: capacity * 2)
      unsafe larger.update(from: words + head, count: count)
      unsafe words.deallocate()
      unsafe words = unsafe larger
      capacity *= 2
    }
    head = 0
  }

  /// What waits, to be handed over: nothing is added to it any more.
  var pending: UnsafeBufferPointer<UInt> {
    mutating get {
      packet = nil
      return unsafe UnsafeBufferPointer(start: words + head, count: count)
    }
  }

  mutating func removeFirst(_ taken: Int) {
    for place in head..<head + taken { load -= unsafe Self.load(of: words[place]) }
    count -= taken
    head = count == 0 ? 0 : head + taken
  }
}

/// A loop's outboxes, by the number of the loop that they are for.
@safe
struct OutboxTable: ~Copyable {
  private let boxes: UnsafeMutablePointer<UnsafeMutablePointer<Outbox>?>
  /// Numbers of those that hold something.
  let pending: UnsafeMutablePointer<UInt8>
  var pendingCount = 0
  /// Polls since a full lane last took a word.
  var vainPolls = 0

  init() {
    unsafe boxes = .allocate(capacity: ConnectionID.loopsMax)
    unsafe boxes.initialize(repeating: nil, count: ConnectionID.loopsMax)
    unsafe pending = .allocate(capacity: ConnectionID.loopsMax)
  }

  deinit {
    removeAll()
    unsafe boxes.deallocate()
    unsafe pending.deallocate()
  }

  func removeAll() {
    for number in 0..<ConnectionID.loopsMax {
      guard let box = unsafe boxes[number] else { continue }
      unsafe box.deinitialize(count: 1)
      unsafe box.deallocate()
      unsafe boxes[number] = nil
    }
  }

  /// Before the loop starts.
  func add(_ target: EventLoop) {
    let box = UnsafeMutablePointer<Outbox>.allocate(capacity: 1)
    unsafe box.initialize(to: Outbox(target))
    unsafe boxes[target.number] = unsafe box
  }

  @inline(__always)
  func find(_ number: Int) -> UnsafeMutablePointer<Outbox>? { unsafe boxes[number] }
}

/// What only mailboxes with feeders, waiting senders or billions of refusals have.
final class MailboxExtras {
  /// Connections whose reads pause while the mailbox is above its high-water mark, each with the
  /// watch for its end.
  var feeders: [ConnectionID: EndWatch] = [:]
  var waiters = FIFO<WaitingSend?>()
  /// No later than the first of the waiters' deadlines.
  var nextDeadline = UInt64.max
  /// Fires at that tick.
  var timer: (id: TimerID, due: UInt64)?
  /// Those that were taken over from the count beside the gate.
  var refusals: UInt64 = 0

  deinit { for watch in feeders.values { watch.cancel() } }
}
