/// The unanswered writes of this node's own programs, by session.
struct OrderedWrites {
  private static let places: Int = 1 << 15

  /// Random for each start of a node.
  let writer: UInt64
  /// No sequence number is greater.
  private var lastNumber: UInt64 = 0
  /// Most writes are the only one of their session. They need no queue, but a place here.
  private var singles: [PendingRequest?] = Array(repeating: nil, count: places)
  private var singleCount: Int = 0
  private(set) var queues: [SessionID: WriteQueue] = [:]
  /// By place, so that a single write needn't hash its ID.
  private var queueCounts: [Int32] = Array(repeating: 0, count: places)
  /// Each queue begins with it.
  private let limit: WaitLimit

  init(writer: UInt64, limit: WaitLimit) { (self.writer, self.limit) = (writer, limit) }

  var isEmpty: Bool { singleCount == 0 && queues.isEmpty }

  @inline(__always)
  private static func place(_ id: SessionID) -> Int {
    Int(truncatingIfNeeded: id.low) & (places &- 1)
  }

  func contains(_ id: SessionID) -> Bool { singles[Self.place(id)]?.id == id || queues[id] != nil }

  /// Numbers a new write. Returns the queue that it has to join, if its session has earlier ones.
  @inline(__always)
  mutating func admit(_ write: PendingRequest) -> WriteQueue? {
    lastNumber += 1
    write.sequence.number = lastNumber
    let place: Int = Self.place(write.id)
    if let other: PendingRequest = singles[place] { enqueue(other) }
    if queueCounts[place] != 0, let queue: WriteQueue = queues[write.id] { return queue }
    singles[place] = write
    singleCount &+= 1
    return nil
  }

  @inline(never)
  private mutating func enqueue(_ single: PendingRequest) {
    remove(single: single)
    queues[single.id] = WriteQueue(single, limit: limit)
    queueCounts[Self.place(single.id)] += 1
  }

  @inline(__always)
  mutating func remove(single: PendingRequest) {
    assert(singles[Self.place(single.id)] === single)
    singles[Self.place(single.id)] = nil
    singleCount &-= 1
  }

  mutating func remove(_ queue: WriteQueue) {
    queues[queue.id] = nil
    queueCounts[Self.place(queue.id)] -= 1
  }
}
