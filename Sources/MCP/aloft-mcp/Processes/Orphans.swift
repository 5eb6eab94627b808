import AloftMCP
import AloftSystem
import CAloftLoop
import Synchronization

/// Descendants of servers whose parents have exited, and which the gateway inherits. It reaps them,
/// and kills those whose server process is gone: leaving the process group is no way out.
final class Orphans: Sendable {
  private struct State {
    /// The supervised processes by name, with pid 0 until they have started.
    var children: [String: Int32] = [:]
    var lastNumber: Int = 0
    var needsSearch: Bool = false
  }

  /// Descendants inherit it, and so say to which process they belong.
  static let variable: String = "ALOFT_MCP_PROCESS"

  private let prefix: String = UnguessableID.make().prefix(8) + "-"
  private let state = Mutex(State())

  init() { _ = aloft__adopt_orphans() }

  /// Whether no process is left, supervised or not.
  var isEmpty: Bool { state.withLock { $0.children.isEmpty && !$0.needsSearch } }

  /// The name of a process that is about to start.
  func register() -> String {
    state.withLock { state in
      state.lastNumber += 1
      state.children["\(prefix)\(state.lastNumber)"] = 0
      return "\(prefix)\(state.lastNumber)"
    }
  }

  func started(_ name: String, pid: Int32) { state.withLock { $0.children[name] = pid } }

  func unregister(_ name: String) {
    state.withLock { state in
      state.children[name] = nil
      state.needsSearch = true
    }
  }

  /// On the supervisor's loop, so that no child starts or is reaped meanwhile.
  func sweep() {
    let known: State = state.withLock { $0 }
    // A supervised one hides those behind it until the next sweep.
    while case let pid = aloft__exited_child(), pid > 0, !known.children.values.contains(pid) {
      guard waitpid(pid, nil, WNOHANG) == pid else { break }
    }
    guard known.needsSearch else { return }
    let strays: Set<Int32> = Self.children().subtracting(known.children.values).filter { pid in
      Self.owner(of: pid).map { $0.hasPrefix(prefix) && known.children[$0] == nil } ?? false
    }
    for pid in strays { kill(pid, SIGKILL) }
    // Their own children are next.
    state.withLock { $0.needsSearch = !strays.isEmpty }
  }

  private static func owner(of pid: Int32) -> String? {
    let start = Array("\(variable)=".utf8)
    let entry = try? TextFile.bytes("/proc/\(pid)/environ").split(separator: 0)
      .first { $0.starts(with: start) }
    return entry.map { String(decoding: $0.dropFirst(start.count), as: UTF8.self) }
  }

  private static func children() -> Set<Int32> {
    guard let folder = unsafe opendir("/proc") else { return [] }
    defer { unsafe closedir(folder) }
    var found: Set<Int32> = []
    while let entry = unsafe readdir(folder) {
      guard let name = unsafe entry.pointer(to: \.d_name.0),
        let pid = unsafe Int32(String(cString: name))
      else { continue }
      // Succeeds only for a child of this process, and leaves it as it is.
      var info = unsafe siginfo_t()
      if unsafe waitid(P_PID, id_t(pid), &info, WEXITED | WNOHANG | WNOWAIT) == 0 {
        found.insert(pid)
      }
    }
    return found
  }
}
