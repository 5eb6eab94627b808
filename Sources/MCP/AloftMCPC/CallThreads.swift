internal import AloftAtomics
internal import AloftMCPCore
internal import AloftSystem
internal import Synchronization

/// A call of a function of the application's that may block.
protocol BlockingCall: Sendable {
  func run()
  /// In place of `run`, when there is no thread.
  func fail(_ reason: String)
}

/// Threads on which functions of the application may block: as many as there are calls, up to a
/// limit. A thread ends when no call waits for one.
final class CallThreads: Sendable {
  private struct State {
    var threadCount = 0
    /// The same threads, once they run.
    var threads: Set<UInt> = []
    /// Of these threads, and of functions that run on others.
    var running = 0
    /// Calls without a thread.
    var waiting = FIFO<any BlockingCall>()
    /// Set once the server ends.
    var idle: Future<Void>?
  }

  private let max: Int
  private let state = Mutex(State())

  init(max: Int) { self.max = max }

  /// Has a thread run the call's function, now or when another call leaves one.
  func run(_ call: any BlockingCall) {
    let needsThread = state.withLock { state in
      state.waiting.append(call)
      guard state.threadCount < max else { return false }
      state.threadCount += 1
      state.running += 1
      return true
    }
    guard needsThread else { return }
    let status = startThread(named: "aloft-tool") { self.work() }
    guard status != 0 else { return }
    let refused = state.withLock { state in
      state.threadCount -= 1
      // Otherwise another thread comes to it.
      return state.threadCount == 0 ? state.waiting.popFirst() : nil
    }
    refused?.fail("the system starts no further thread (error \(status))")
    leave()
  }

  private func work() {
    let thread = UInt(pthread_self())
    state.withLock { _ = $0.threads.insert(thread) }
    while true {
      let call = state.withLock { state in
        let call = state.waiting.popFirst()
        if call == nil {
          state.threads.remove(thread)
          state.threadCount -= 1
        }
        return call
      }
      guard let call else { return leave() }
      call.run()
    }
  }

  /// Counts a function that is about to run on the present thread.
  func enter() { state.withLock { $0.running += 1 } }

  func leave() {
    let idle = state.withLock { state in
      state.running -= 1
      return state.running == 0 ? state.idle : nil
    }
    idle?.set(())
  }

  /// Whether the present thread runs a function of the application's.
  var isHere: Bool { state.withLock { $0.threads.contains(UInt(pthread_self())) } }

  /// Waits until no function runs, and no call waits for a thread.
  func waitUntilIdle() {
    let idle = Future<Void>()
    let isIdle = state.withLock { state in
      state.idle = idle
      return state.running == 0
    }
    if !isIdle { idle.wait() }
  }
}
