// swift-format-ignore-file: AlwaysUseLowerCamelCase

import AloftAtomics
import AloftEngine
public import CAloft

// `aloft/blocking.h` is the manual of all of these.

@c @implementation
public func aloft_blocking_run(
  _ runtime: OpaquePointer!, _ timeout_ms: UInt32, _ work: aloft_blocking_work!,
  _ done: aloft_task!, _ context: UnsafeMutableRawPointer!,
  _ job: UnsafeMutablePointer<aloft_blocking_job>!
) -> Int32 {
  unsafe RuntimeHandle.with(runtime) { runtime in
    let jobs: BlockingJobs = try runtime.onLoop().blockingJobs
    let work = unsafe try Callback<aloft_blocking_work>(work, context, "work")
    let limit: UInt32 = timeout_ms.or(30_000)
    let id: BlockingJobs.ID = try jobs.submit(
      startingWithinMilliseconds: limit == .max ? nil : UInt64(limit)
    ) {
      unsafe work.function(work.context)
    } completion: { outcome in
      unsafe done?(Int32(code(of: outcome, limitMs: limit)), context)
    }
    unsafe job?.pointee = aloft_blocking_job(id: id)
  }
}

private func code(of outcome: BlockingJobs.Outcome, limitMs: UInt32) -> Int {
  switch outcome {
  case .done: ALOFT_OK
  case .cancelled: ALOFT_ECANCELED
  case .closed: AloftError.runtimeClosed.report()
  case .timedOut:
    AloftError(
      ALOFT_ETIMEDOUT, "no thread was free for \(limitMs) ms: raise blocking_threads_max"
    ).report()
  }
}

@c @implementation
public func aloft_blocking_cancel(_ runtime: OpaquePointer!, _ job: aloft_blocking_job) -> Int32 {
  unsafe RuntimeHandle.with(runtime) { runtime in
    let loop: EventLoop = try runtime.onLoop()
    if loop.blockingJobs.cancel(job.id) { return }
    if loop.blockingJobs.contains(job.id) {
      throw AloftError(ALOFT_EBUSY, "the job no longer waits for a thread: wait for its done")
    }
    if job.id != 0, runtime.loops.contains(where: { $0 !== loop && $0.number == job.id >> 56 }) {
      throw AloftError.otherLoop("job")
    }
    throw AloftError(ALOFT_ENOENT, "the job has ended, or never existed")
  }
}
