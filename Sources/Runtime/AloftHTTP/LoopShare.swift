import Aloft
import AloftHTTPCodec
import AloftSystem

/// What a server's connections on one event loop share: buffers that each needs for a moment only,
/// so that an idle connection has none.
final class LoopShare: @unchecked Sendable {
  // @unchecked: touched on its event loop alone.
  // Swift would check each access to a class's variable for exclusivity, which took a fifth of the
  // time of a request. The codec fills these buffers, and calls nobody meanwhile: so they aren't
  // checked.

  /// The request that was last read. The next one of about its size reuses its memory, unless it
  /// was kept.
  @safe @exclusivity(unchecked) var head = HTTPRequestHead()
  /// The connection whose present request is in `head`, if `head` hasn't been read into since.
  @safe @exclusivity(unchecked) var headOwner: Connection?
  /// What is being written.
  @safe @exclusivity(unchecked) var out: [UInt8] = []
  /// The WebSocket message that is being written, compressed.
  var compressed: [UInt8] = []
  /// The WebSocket message that is being read.
  @safe @exclusivity(unchecked) var payload: [UInt8] = []
  private var date: [UInt8] = []
  private var dateSecond = -1
  /// That of requests without one.
  private(set) lazy var noBody = HTTPBody(nil)
  /// Made on the loop's thread, so that it shares no cache line with another loop's.
  private(set) lazy var tasks: TaskPool = .init()
  /// The next loop's share is allocated right behind this one, and must have other cache lines.
  private let padding = InlineArray<128, UInt8>(repeating: 0)

  /// When a timer will release the large buffers, by `now`.
  private var releaseTime: Int = 0

  /// A larger buffer is kept only for a second, which saves a burst of large messages most of its
  /// page faults.
  private static let keptBytesMax = 256 << 10
  /// Up to this size, a body or a payload is copied behind its head, and written with it.
  static var copiedBytesMax: Int { 16 << 10 }

  /// Milliseconds of a clock that only rises, and is some behind: it costs no system call.
  static var now: Int {
    var time = timespec()
    unsafe clock_gettime(CLOCK_MONOTONIC_COARSE, &time)
    return time.tv_sec * 1_000 + time.tv_nsec / 1_000_000
  }

  /// An answer's `date`, made once a second.
  var dateLine: [UInt8] {
    var time = timespec()
    unsafe clock_gettime(CLOCK_REALTIME_COARSE, &time)
    if time.tv_sec != dateSecond {
      dateSecond = time.tv_sec
      date = Array("date: \(TimeOfDay.httpDate(seconds: time.tv_sec))\r\n".utf8)
    }
    return date
  }

  func clearOut() { clear(&out) }

  /// Leaves a parser without a buffer, and keeps that for the next message.
  func takeBack(payload used: inout [UInt8]) {
    if used.capacity >= payload.capacity { swap(&used, &payload) }
    used = []
    clear(&payload)
  }

  /// Whether a buffer is large, and far larger than the bytes that have arrived would make it.
  static func isOversized(_ buffer: [UInt8]) -> Bool {
    buffer.capacity > keptBytesMax && buffer.capacity / 32 > buffer.count
  }

  func clearCompressed() { clear(&compressed) }

  private func clear(_ bytes: inout [UInt8]) {
    if bytes.capacity > Self.keptBytesMax, !scheduleRelease() {
      bytes = []
    } else {
      bytes.removeAll(keepingCapacity: true)
    }
  }

  /// Returns false if the loop has no timer for it.
  @inline(never)
  private func scheduleRelease() -> Bool {
    // A time in the past is that of a timer whose loop has ended.
    if releaseTime > Self.now { return true }
    let timer: LoopTimer? = try? EventLoop.current?.schedule(after: .seconds(1)) {
      (self.out, self.payload, self.compressed, self.releaseTime) = ([], [], [], 0)
    }
    if timer != nil { releaseTime = Self.now + 1_000 }
    return timer != nil
  }
}
