import BenchSupport
import CBenchLoad
import Foundation

/// Counts what all threads of some processes do. While it exists, each system call on the machine
/// is slower, so no time may be measured.
package final class ProcessCounters {
  /// What is counted. The raw value begins the names of its figures.
  package enum Event: String, CaseIterable {
    case syscalls, wakeups, instructions
    case cacheMisses = "cache_misses"
  }

  private let processes: [pid_t]
  private var descriptors: [Event: [Int32]] = [:]
  /// Why an event has no count.
  package private(set) var missing: [Event: String] = [:]

  package init(of processes: [pid_t]) {
    self.processes = processes
    let hardware: String = "root and hardware counters, which many virtual machines lack"
    open(.syscalls, BENCH_COUNT_SYSCALLS, needs: "root and tracefs at /sys/kernel/tracing")
    open(.instructions, BENCH_COUNT_INSTRUCTIONS, needs: hardware)
    open(.cacheMisses, BENCH_COUNT_CACHE_MISSES, needs: hardware)
  }

  deinit { for descriptor in descriptors.values.joined() { close(descriptor) } }

  /// What the processes did while `body` ran.
  package func count(during body: () throws -> Void) rethrows -> [Event: Double] {
    let sleepsBefore: [pid_t: Double] = sleeps()
    let before: [Event: Double] = totals()
    try body()
    var counts: [Event: Double] = totals().merging(before, uniquingKeysWith: -)
    let sleepsAfter: [pid_t: Double] = sleeps()
    if sleepsAfter.isEmpty { missing[.wakeups] = "/proc has no voluntary_ctxt_switches" }
    counts[.wakeups] = sleepsAfter.map { $1 - sleepsBefore[$0, default: 0] }.reduce(0, +)
    return counts.filter { missing[$0.key] == nil }
  }

  private var threads: [pid_t] {
    processes.flatMap {
      (try? FileManager.default.contentsOfDirectory(atPath: "/proc/\($0)/task")) ?? []
    }
    .compactMap { pid_t($0) }
  }

  private func open(_ event: Event, _ kind: bench_count_kind, needs: String) {
    for thread in threads {
      let result: Int32 = bench_counter_open(kind, thread)
      // A thread may have ended since it was listed.
      if result == -ESRCH { continue }
      guard result >= 0 else {
        missing[event] = "that needs \(needs) (\(String(cString: strerror(-result))))"
        return
      }
      descriptors[event, default: []].append(result)
    }
  }

  private func totals() -> [Event: Double] {
    var totals: [Event: Double] = [:]
    for (event, counters) in descriptors {
      let values: [Double] = counters.map(bench_counter_read)
      if values.contains(where: { $0 < 0 }) { missing[event] = "others were using the counters" }
      totals[event] = values.reduce(0, +)
    }
    return totals
  }

  /// How often each thread has gone to sleep, and so had to be woken.
  private func sleeps() -> [pid_t: Double] {
    threads.reduce(into: [:]) { sleeps, thread in
      guard let status: String = try? ProcFS.read("/proc/\(thread)/task/\(thread)/status") else {
        return
      }
      let words = status.split(whereSeparator: \.isWhitespace)
        .drop { $0 != "voluntary_ctxt_switches:" }
      sleeps[thread] = words.dropFirst().first.flatMap { Double($0) }
    }
  }
}
