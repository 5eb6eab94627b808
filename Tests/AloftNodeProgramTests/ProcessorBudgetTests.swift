import NodeCommands
import Testing

/// The cores of a process on a machine with 64, by made-up files.
struct ProcessorBudgetTests {
  @Test("The lowest of the affinity mask and all quotas counts")
  func cores() {
    var files: [String: String] = ["/proc/self/cgroup": "3:cpu,cpuacct:/docker/1\n0::/pod/app\n"]
    let steps: [(path: String, text: String, cores: Int)] = [
      ("/sys/fs/cgroup/pod/app/cpu.max", "max 100000\n", 64),
      ("/proc/self/status", "Cpus_allowed:\t0f,000000a3\nCpus_allowed_list:\t0-1\n", 8),
      ("/sys/fs/cgroup/cpu/cpu.cfs_period_us", "100000\n", 8),
      ("/sys/fs/cgroup/cpu/cpu.cfs_quota_us", "-1\n", 8),
      ("/sys/fs/cgroup/cpu/cpu.cfs_quota_us", "600000\n", 6),
      ("/sys/fs/cgroup/pod/cpu.max", "250000 100000\n", 2),
      ("/sys/fs/cgroup/cpu.max", "50000 100000\n", 1),
    ]
    for step in steps {
      files[step.path] = step.text
      #expect(ProcessorBudget.cores(online: 64) { files[$0] } == step.cores)
    }
  }
}
