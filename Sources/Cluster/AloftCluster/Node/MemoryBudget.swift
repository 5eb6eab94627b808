import AloftLog
import AloftSystem

/// How much memory a process may use, and how much of it is for sessions.
package enum MemoryBudget {
  /// The lower of the machine's memory and the limits of the process's control groups.
  package static let process: Int = min(machine, limitOfGroups(read: text) ?? .max)

  /// At its peak a node has the sessions, a snapshot of them, the copy that is written or sent, and
  /// the log since the snapshot before: 143 MiB of states were measured to need up to 672 MiB.
  /// Borrowed copies add at most a quarter of the limit.
  private static let peakFactor: Int = 5
  /// The program, its buffers, and the log's last entries.
  private static let fixedBytes: Int = 128 << 20

  /// The limit for all sessions in a process with this much memory.
  package static func sessions(within memory: Int) -> Int {
    max(8 << 20, (memory - fixedBytes) / peakFactor)
  }

  private static var machine: Int {
    let pages: Int = sysconf(Int32(_SC_PHYS_PAGES))
    return pages > 0 ? pages * Int(getpagesize()) : .max
  }

  /// The lowest limit of the process's group and those above it, in either version of cgroups(7).
  /// - Parameter read: returns the text of a file; nil if there is none.
  package static func limitOfGroups(read: (String) -> String?) -> Int? {
    var limits: [Int] = []
    for line in (read("/proc/self/cgroup") ?? "").split(separator: "\n") {
      let fields = line.split(separator: ":", maxSplits: 2, omittingEmptySubsequences: false)
      guard fields.count == 3 else { continue }
      let isUnified: Bool = fields[1].isEmpty
      guard isUnified || fields[1].split(separator: ",").contains("memory") else { continue }
      let root: String = isUnified ? "/sys/fs/cgroup" : "/sys/fs/cgroup/memory"
      // Above memory.high a process is throttled, and a throttled node is taken for dead.
      let files: [String] = isUnified ? ["memory.max", "memory.high"] : ["memory.limit_in_bytes"]
      let folders: [String] = fields[2].split(separator: "/").map { String($0) }
      // A container may see its own group as the root, whatever the path says.
      for depth in 0...folders.count {
        for file in files {
          let path: String = ([root] + Array(folders[..<depth]) + [file]).joined(separator: "/")
          if let limit = Int(read(path)?.prefix(while: \.isNumber) ?? "") { limits.append(limit) }
        }
      }
    }
    return limits.min()
  }

  private static func text(_ path: String) -> String? {
    let bytes: [UInt8]? = try? SmallFile.read(String(path.dropFirst()), in: "", most: 16 << 10)
    return bytes.map { String(decoding: $0, as: UTF8.self) }
  }
}
