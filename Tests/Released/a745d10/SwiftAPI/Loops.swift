import Aloft
import Dispatch
import Glibc

/// Another library's descriptor, by a callback and in a task.
func watches(on loop: EventLoop) async throws {
  var pair: [Int32] = [0, 0]
  check(socketpair(AF_UNIX, Int32(SOCK_STREAM.rawValue), 0, &pair) == 0, "a pair of sockets")
  let (near, far, notes): (Int32, Int32, Notes) = (pair[0], pair[1], Notes())
  try await loop.run {
    _ = try loop.watch(descriptor: near, for: .writable) { watch, events in
      guard events == .writable else {
        check(events == .readable && watch.cancel() && !watch.cancel(), "a watch ends once")
        return notes.add("readable")
      }
      check((try? watch.update(descriptor: near, for: .readable)) != nil, "a watch is changed")
      check(write(far, "x", 1) == 1, "a byte is written")
    }
  }
  try await notes.expect("readable")
  let events = try await loop.ready(descriptor: near, for: .readable, within: patience)
  check(events == .readable, "a task waits for a descriptor")
  let late = await thrown {
    _ = try await loop.ready(descriptor: far, for: .readable, within: .milliseconds(5))
  }
  check((late as? AloftError)?.code == .timedOut, "and gives up at its limit")
}

/// The runtime has one thread for it.
func blockingWork(on loop: EventLoop) async throws {
  check(try await loop.runBlocking(within: patience) { loop.isCurrent } == false, "another thread")
  let (notes, gate): (Notes, DispatchSemaphore) = (Notes(), DispatchSemaphore(value: 0))
  try await loop.run {
    _ = try loop.runBlocking(within: patience) {
      gate.wait()
      return 7
    } completion: { result in
      notes.add("\(String(describing: try? result.get())) on its loop: \(loop.isCurrent)")
    }
    let waiting: BlockingWork = try loop.runBlocking {
      notes.add("cancelled work has run")
    } completion: { _ in
    }
    waiting.cancel()
  }
  gate.signal()
  try await loop.runBlocking(within: patience) {}
  try await notes.expect("Optional(7) on its loop: true")
  check(notes.all.count == 1, "work that is cancelled while it waits never runs")
}

/// They show a pool's lease, and a job that blocks its loop.
func snapshots(of runtime: Runtime, stalls: Notes) async throws {
  var options = PoolOptions(size: 1, overflow: 0)
  options.waitMax = patience
  options.openRetry = nil
  let pool = try Pool(runtime, options) {
    7
  } close: { _ in
  }
  pool.name = "kept"
  let lent: RuntimeSnapshot = try await pool.withLease { _ in
    await runtime.snapshot(within: patience)
  }
  check(lent.pools.map(\.name) == ["kept"] && lent.pools[0].leaseAges.count == 1, "a lease")
  check(lent.loops.map(\.hasAnswered) == [true, true], "all loops answer")
  check(lent.prometheusText.split(separator: " ").contains("TYPE"), "the text for Prometheus")

  let (notes, gate): (Notes, DispatchSemaphore) = (Notes(), DispatchSemaphore(value: 0))
  try await runtime.eventLoops[1].execute(within: patience) {
    notes.add("blocked")
    gate.wait()
  }
  try await notes.expect("blocked")
  try await stalls.expect("job on loop 1")
  try await eventually("a snapshot shows the stall") {
    let loop: RuntimeSnapshot.Loop = await withCheckedContinuation { done in
      runtime.snapshot(within: .milliseconds(20)) { done.resume(returning: $0.loops[1]) }
    }
    return loop.isStalled && !loop.hasAnswered && loop.lastStall?.loop == 1
  }
  gate.signal()
}
