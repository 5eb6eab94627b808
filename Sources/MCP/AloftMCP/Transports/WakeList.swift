internal import Aloft
internal import Synchronization

/// What has something to do on its event loop.
protocol Wakeable: AnyObject, Sendable {
  func awake()
}

/// Streams of one event loop that have something to send. They are served some at a time, so that
/// requests aren't held up while a hundred thousand clients hear of a change.
final class WakeList: Sendable {
  private struct State {
    var waiting: [any Wakeable] = []
    var next = 0
    var isServed = false
  }

  private struct Known { weak var list: WakeList? }

  private static let all = Mutex<[Known]>([])
  /// Each takes some 15 us, and a loop serves several steps before it looks at its sockets.
  private static let stepMax = 16

  private let loop: EventLoop
  private let state = Mutex(State())

  private init(_ loop: EventLoop) { self.loop = loop }

  /// The list that all streams of a loop share.
  static func of(_ loop: EventLoop) -> WakeList {
    all.withLock { all in
      if let known = all.lazy.compactMap(\.list).first(where: { $0.loop == loop }) { return known }
      let new = WakeList(loop)
      all.removeAll { $0.list == nil }
      all.append(Known(list: new))
      return new
    }
  }

  /// Any thread.
  func add(_ stream: some Wakeable) {
    let isFirst = state.withLock { state in
      state.waiting.append(stream)
      defer { state.isServed = true }
      return !state.isServed
    }
    if isFirst { loop.executeUnrefused { self.serve() } }
  }

  private func serve() {
    let (some, hasMore) = state.withLock { state in
      let end = min(state.next + Self.stepMax, state.waiting.count)
      let some = state.waiting[state.next..<end]
      state.next = end
      if end == state.waiting.count { (state.waiting, state.next, state.isServed) = ([], 0, false) }
      return (some, state.isServed)
    }
    for stream in some { stream.awake() }
    // Behind all that has come meanwhile.
    if hasMore { loop.executeUnrefused { self.serve() } }
  }
}
