import Aloft
import AloftNode
import AloftSystem

/// systemd, or another manager with its protocol: it is notified of the start, at intervals, and of
/// the end (sd_notify(3)), and may have opened sockets for this process (sd_listen_fds(3)).
struct ServiceManager: Sendable {
  /// The names of sockets that have a meaning here, as in `FileDescriptorName=`.
  private static let known: Set = ["metrics", "control"]
  /// The first descriptor that systemd passes.
  private static let firstDescriptor: Int32 = 3

  private let address: String?
  /// The time without a notification after which it considers the process hung; nil if it doesn't
  /// check that.
  let watchdog: Duration?
  /// Listening sockets by name.
  let sockets: [String: Int32]

  /// Reads the variables, and removes them from the environment, because child processes must not
  /// use them.
  init() throws {
    let own = "\(getpid())"
    address = Self.taken("NOTIFY_SOCKET")
    let period = Self.taken("WATCHDOG_USEC").flatMap { Int64($0) }.flatMap { $0 > 0 ? $0 : nil }
    let isWatched = Self.taken("WATCHDOG_PID").map { $0 == own } ?? true
    watchdog = isWatched ? period.map { .microseconds($0) } : nil
    let isOurs = Self.taken("LISTEN_PID") == own
    let count = Self.taken("LISTEN_FDS").flatMap { Int32($0) } ?? 0
    let names = Self.taken("LISTEN_FDNAMES") ?? ""
    sockets = isOurs ? try Self.sockets(count, names) : [:]
  }

  private static func sockets(_ count: Int32, _ text: String) throws -> [String: Int32] {
    let names = text.split(separator: ":", omittingEmptySubsequences: false).map(String.init)
    var sockets: [String: Int32] = [:]
    for index in 0..<min(max(0, count), 64) {
      let name = Int(index) < names.count ? names[Int(index)] : "unknown"
      guard known.contains(name), sockets[name] == nil else {
        throw UserError(
          "a socket was passed as `\(name)`: FileDescriptorName= is metrics or control, each once")
      }
      sockets[name] = firstDescriptor + index
    }
    return sockets
  }

  private static func taken(_ name: String) -> String? {
    guard let value = unsafe getenv(name) else { return nil }
    let text = unsafe String(cString: value)
    unsafe unsetenv(name)
    return text
  }

  /// Sends lines of `NAME=value`, if there is a manager. It is no error if the manager has ended.
  func notify(_ text: String) {
    guard let address else { return }
    let file = socket(AF_UNIX, Int32(SOCK_DGRAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
    guard file >= 0 else { return }
    defer { close(file) }
    var to = sockaddr_un()
    to.sun_family = sa_family_t(AF_UNIX)
    // An @ stands for the NUL byte of the abstract name space.
    var path = Array(address.utf8)
    guard path.count < MemoryLayout.size(ofValue: to.sun_path), !path.isEmpty else { return }
    if path[0] == UInt8(ascii: "@") { path[0] = 0 }
    unsafe withUnsafeMutableBytes(of: &to.sun_path) { unsafe $0.copyBytes(from: path) }
    let length = socklen_t(MemoryLayout<sa_family_t>.size + path.count)
    let bytes = Array(text.utf8)
    _ = unsafe bytes.withUnsafeBytes { bytes in
      unsafe withUnsafePointer(to: &to) {
        unsafe sendto(
          file, bytes.baseAddress, bytes.count, Int32(MSG_NOSIGNAL),
          UnsafeRawPointer($0).assumingMemoryBound(to: sockaddr.self), length)
      }
    }
  }

  /// Reports that the node is alive, as long as each loop accepts work, and the cluster's state.
  /// Runs until the task is cancelled or the node has ended.
  func attend(_ node: Node, _ runtime: Runtime) async {
    guard address != nil else { return }
    // sd_watchdog_enabled(3) recommends half of it; with a third, one notification may be late.
    let interval = watchdog.map { $0 / 3 } ?? .seconds(5)
    do {
      while let status = await node.status() {
        for loop in runtime.eventLoops { try await loop.run {} }
        let leader = status.members.first { $0.node == status.leader }?.name ?? "nobody"
        let members = status.members.count { $0.state == .up }
        let missing: String = status.hasStore ? "no store or no leader" : "no majority"
        notify(
          (watchdog == nil ? "" : "WATCHDOG=1\n")
            + "STATUS=\(status.isAccepting ? "accepting" : "not accepting: \(missing)"); "
            + "\(members) members up, led by \(Terminal.word(leader))")
        try await Task.sleep(for: interval)
      }
    } catch {
      // The node is ending, which is reported elsewhere.
    }
  }

  /// Reports that joining may take this long.
  func reportJoining(within limit: Duration) {
    // A century is as good as any longer time.
    let microseconds = 1_000_000 * (min(limit.components.seconds, 1 << 32) + 10)
    notify("STATUS=joining the cluster\nEXTEND_TIMEOUT_USEC=\(microseconds)")
  }

  /// Must be called before a reload; `READY=1` follows after it.
  func reportReloading() {
    var time = timespec()
    unsafe clock_gettime(CLOCK_MONOTONIC, &time)
    notify("RELOADING=1\nMONOTONIC_USEC=\(time.tv_sec * 1_000_000 + time.tv_nsec / 1_000)")
  }
}
