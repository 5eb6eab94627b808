import AloftQueue

/// The items that a sender has gathered for one loop, and not yet handed over.
@safe
struct SendBuffer: ~Copyable {
  /// A loop flushes a buffer when it has gathered this many messages, at the latest.
  static var gatherMax: Int { 64 }
  /// From about this many waiting messages on, parcels count towards the target's backlog.
  static var messagesMax: Int { 1 << 16 }

  let target: Unmanaged<EventLoop>
  private var items: UnsafeMutablePointer<UInt>
  private var capacity: Int = SendBuffer.gatherMax * 2
  private var head: Int = 0
  private(set) var count: Int = 0
  /// The number of messages that were added since the last flush.
  var gathered: Int = 0
  /// The number of waiting messages, where each packet counts as full.
  private var load: Int = 0
  /// The last item, if it is a packet to which messages may still be added.
  private var packet: MessagePacket?
  /// The buffer is listed for the next flush.
  var isPending: Bool = false
  /// The sending loop is in the target's `SenderSetCore`.
  var isRegistered: Bool = false
  /// The mark behind the sender's last item in the shared ring. Nil while it uses its own ring.
  var sharedMark: UInt?
  /// Some of the sender's items may be in the target's overflow.
  var hasSpilled: Bool = false

  init(_ target: EventLoop) {
    unsafe self.target = unsafe .passUnretained(target)
    unsafe items = .allocate(capacity: SendBuffer.gatherMax * 2)
  }

  deinit { unsafe items.deallocate() }

  @inline(__always) var isFull: Bool { load >= Self.messagesMax }

  @inline(__always)
  mutating func append(_ item: UInt) {
    if head &+ count == capacity { compactOrGrow() }
    unsafe items[head &+ count] = item
    count &+= 1
    gathered &+= 1
    load &+= Self.load(of: item)
    packet = nil
  }

  /// Appends a new packet that holds one small message.
  @inline(never)
  mutating func beginPacket(
    _ bytes: UnsafeRawBufferPointer, _ entry: MessagePacket.Entry, _ pool: MessagePool
  ) {
    let fresh = MessagePacket(pool)
    _ = unsafe fresh.append(bytes, entry)
    append(fresh.word)
    packet = fresh
  }

  /// Adds a small message to the last packet. Returns false if there is none with capacity.
  @inline(__always)
  mutating func pack(_ bytes: UnsafeRawBufferPointer, _ entry: MessagePacket.Entry) -> Bool {
    guard let packet, unsafe packet.append(bytes, entry) else { return false }
    gathered &+= 1
    return true
  }

  /// Returns the waiting items. Their last packet takes no further messages.
  mutating func seal() -> UnsafeBufferPointer<UInt> {
    packet = nil
    return unsafe UnsafeBufferPointer(start: items + head, count: count)
  }

  mutating func removeFirst(_ taken: Int) {
    for index in head..<head + taken { load -= unsafe Self.load(of: items[index]) }
    count -= taken
    head = count == 0 ? 0 : head + taken
  }

  @inline(never)
  mutating func moveToOverflow() {
    let overflow: OverflowStack = unsafe target.takeUnretainedValue().transport.overflow
    packet = nil
    for index in head..<head + count { overflow.push(unsafe items[index]) }
    removeFirst(count)
  }

  @inline(__always)
  private static func load(of item: UInt) -> Int {
    item & ItemTag.mask == ItemTag.packet ? gatherMax : 1
  }

  @inline(never)
  private mutating func compactOrGrow() {
    if head >= capacity / 2 {
      unsafe items.update(from: items + head, count: count)
    } else {
      let larger = UnsafeMutablePointer<UInt>.allocate(capacity: capacity * 2)
      unsafe larger.update(from: items + head, count: count)
      unsafe items.deallocate()
      unsafe items = unsafe larger
      capacity *= 2
    }
    head = 0
  }
}

/// One sender's buffers, by the number of their target.
@safe
struct SendBufferTable: ~Copyable {
  private let buffers: UnsafeMutablePointer<UnsafeMutablePointer<SendBuffer>?>

  init() {
    unsafe buffers = .allocate(capacity: ConnectionID.loopsMax)
    unsafe buffers.initialize(repeating: nil, count: ConnectionID.loopsMax)
  }

  deinit {
    removeAll()
    unsafe buffers.deallocate()
  }

  func add(_ target: EventLoop) {
    let buffer = UnsafeMutablePointer<SendBuffer>.allocate(capacity: 1)
    unsafe buffer.initialize(to: SendBuffer(target))
    unsafe buffers[target.number] = unsafe buffer
  }

  func removeAll() {
    for number in 0..<ConnectionID.loopsMax {
      unsafe buffers[number].take()?.deinitialize(count: 1).deallocate()
    }
  }

  @inline(__always)
  func find(_ number: Int) -> UnsafeMutablePointer<SendBuffer>? { unsafe buffers[number] }
}
