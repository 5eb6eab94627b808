import AloftLog
import AloftSystem

/// How many cores a process may keep busy.
package enum ProcessorBudget {
  /// Beyond this number, the loop that orders a node's writes is the limit.
  private static let loopsMax: Int = 16
  /// A loop reserves 32 descriptors, which should be a small part of all.
  private static let descriptorsPerLoop: Int = 512

  /// A server's event loops unless its operator gives a number: one for each core.
  package static var defaultLoops: Int {
    let count: Int = cores(online: sysconf(Int32(_SC_NPROCESSORS_ONLN)), read: text)
    return max(1, min(count, loopsMax, Descriptors.hardLimit / descriptorsPerLoop))
  }

  /// The lowest of the online cores, the affinity mask, and the quotas of the control groups.
  /// A quota is rounded down, because a throttled node is taken for dead. `read` returns a file's
  /// text, or nil if there is none.
  package static func cores(online: Int, read: (String) -> String?) -> Int {
    let lines: [Substring] = (read("/proc/self/status") ?? "").split(separator: "\n")
    let mask: Substring? = lines.first { $0.hasPrefix("Cpus_allowed:") }?.drop { $0 != ":" }
    let allowed: Int? = mask?.reduce(0) { $0 + ($1.hexDigitValue?.nonzeroBitCount ?? 0) }
    return max(1, min(online, allowed ?? online, quotas(read: read).min() ?? online))
  }

  /// Those of the process's group and the groups above it, in either version of cgroups(7).
  private static func quotas(read: (String) -> String?) -> [Int] {
    var quotas: [Int] = []
    for line in (read("/proc/self/cgroup") ?? "").split(separator: "\n") {
      let fields = line.split(separator: ":", maxSplits: 2, omittingEmptySubsequences: false)
      guard fields.count == 3 else { continue }
      let isUnified: Bool = fields[1].isEmpty
      guard isUnified || fields[1].split(separator: ",").contains("cpu") else { continue }
      let root: Substring = isUnified ? "/sys/fs/cgroup" : "/sys/fs/cgroup/cpu"
      let files: [String] = isUnified ? ["cpu.max"] : ["cpu.cfs_quota_us", "cpu.cfs_period_us"]
      let folders: [Substring] = [root] + fields[2].split(separator: "/")
      // A container may see its own group as the root, whatever the path says.
      for depth in folders.indices {
        let folder: String = folders[...depth].joined(separator: "/")
        let text: String = files.compactMap { read("\(folder)/\($0)") }.joined(separator: " ")
        let times: [Int] = text.split(whereSeparator: \.isWhitespace).compactMap { Int($0) }
        if times.count == 2, times[0] > 0, times[1] > 0 { quotas.append(times[0] / times[1]) }
      }
    }
    return quotas
  }

  private static func text(_ path: String) -> String? {
    let bytes: [UInt8]? = try? SmallFile.read(String(path.dropFirst()), in: "", most: 64 << 10)
    return bytes.map { String(decoding: $0, as: UTF8.self) }
  }
}
