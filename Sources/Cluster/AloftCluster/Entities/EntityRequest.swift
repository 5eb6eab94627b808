import AloftLinks
import AloftMembership
import AloftSession

/// One attempt of a call, as the entity's owner gets it.
///
///     [ session 18 ] [ key 8 ] [ chain 8 ] [ doubt 4 ] [ length 1 ] [ name ] [ message ]
struct EntityRequest {
  enum Caller {
    case local(EntityCall)
    case remote(IncomingCall)
  }

  let id: SessionID
  /// 0 for none. An ``EntityOperation`` has its number here.
  let key: UInt64
  /// A bit for each node at which an entity waits for this call, however indirectly. A node that
  /// is stopping still serves the calls that its own entities wait for.
  var chain: UInt64
  /// How long ago the first attempt began that may have run; 0 if none may have.
  let doubtMs: UInt32
  let message: [UInt8]
  let caller: Caller
  let arrivedAt: UInt64
  /// If its turn hasn't come by then, it is refused.
  let deadline: UInt64
  /// Its place in the ``EntityPace``, if it has to wait.
  var ticket: Backlog.Ticket?

  /// A hash of its message, never 0. It is stored, so it must never change.
  var fingerprint: UInt32 {
    max(1, UInt32(truncatingIfNeeded: SipHash(key: (0, 0)).short(message)))
  }

  func write(_ name: EntityName, to writer: inout ByteWriter) {
    writer.put(id.high)
    writer.put(id.low)
    writer.put(id.place)
    writer.put(key)
    writer.put(chain)
    writer.put(doubtMs)
    name.write(to: &writer)
    writer.put(raw: message)
  }

  /// Returns the request, and the place of the entity's name in `bytes`.
  static func read(
    _ bytes: UnsafeRawBufferPointer, of call: IncomingCall, now: UInt64
  ) throws(MalformedBytes) -> (request: EntityRequest, name: Range<Int>) {
    var reader = unsafe ByteReader(bytes)
    let id = try SessionID(high: reader.long(), low: reader.long(), place: reader.short())
    guard let id, !id.isLocal else { throw MalformedBytes() }
    let key: UInt64 = try reader.long()
    let chain: UInt64 = try reader.long()
    let doubtMs: UInt32 = try reader.word()
    let length = Int(try reader.byte())
    let name: Range<Int> = reader.position..<reader.position + length
    try reader.skip(length)
    // The refusal has to arrive while the caller waits, or it wouldn't know that nothing has run.
    let patienceMs = UInt64(call.timeout - min(call.timeout / 4, 250))
    let request = EntityRequest(
      id: id, key: key, chain: chain, doubtMs: doubtMs, message: unsafe Array(reader.rest()),
      caller: .remote(call), arrivedAt: now, deadline: now + patienceMs * 1_000_000)
    return (request, name)
  }
}

/// The calls that wait for one entity, oldest first.
struct EntityQueue {
  /// Sixteen of the largest messages.
  private static var bytesMax: Int { 16 << 20 }

  /// The oldest one, if it found the queue empty. Most entities so never need the arrays.
  private var head: EntityRequest?
  /// The next one last.
  private var front: [EntityRequest] = []
  private var back: [EntityRequest] = []
  private var bytes: Int = 0
  private(set) var count: Int = 0
  /// No request has a deadline before this time.
  private(set) var deadline: UInt64 = .max

  var isEmpty: Bool { count == 0 }

  func hasRoom(for request: EntityRequest, countMax: Int) -> Bool {
    count < countMax && bytes + request.message.count <= Self.bytesMax
  }

  mutating func append(_ request: EntityRequest) {
    deadline = isEmpty ? request.deadline : min(deadline, request.deadline)
    bytes += request.message.count
    if isEmpty { head = request } else { back.append(request) }
    count += 1
  }

  /// Puts back a request that `popFirst` has returned.
  mutating func prepend(_ request: EntityRequest) {
    deadline = isEmpty ? request.deadline : min(deadline, request.deadline)
    bytes += request.message.count
    if let next: EntityRequest = head.take() { front.append(next) }
    head = request
    count += 1
  }

  mutating func popFirst() -> EntityRequest? {
    if isEmpty { return nil }
    if head == nil, front.isEmpty {
      swap(&front, &back)
      front.reverse()
    }
    let first: EntityRequest? = head.take() ?? front.popLast()
    count -= 1
    bytes -= first?.message.count ?? 0
    return first
  }

  mutating func removeAll(where isRemoved: (EntityRequest) -> Bool) -> [EntityRequest] {
    var all: EntityQueue = self
    var removed: [EntityRequest] = []
    self = EntityQueue()
    while let request: EntityRequest = all.popFirst() {
      if isRemoved(request) { removed.append(request) } else { append(request) }
    }
    return removed
  }
}
