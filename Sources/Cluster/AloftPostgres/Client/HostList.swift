import Synchronization

/// The servers of a connection string, and which of them was last found to be the primary. A node's
/// connections share it, so that one's failover is that of all.
///
/// libpq's own search always begins with the first host, ends at one that refuses, and believes a
/// pooler that still remembers its server as a standby.
final class HostList: Sendable {
  /// For each server, the options that select it. One that is empty leaves the choice to libpq.
  let servers: [[String: String]]
  let primary: Atomic<Int> = Atomic(0)

  init(_ options: [String: String]) {
    let lists: [String: [Substring]] =
      options.filter { ["host", "hostaddr", "port"].contains($0.key) }
      .mapValues { $0.split(separator: ",", omittingEmptySubsequences: false) }
      .filter { $0.key != "port" || $0.value.count > 1 }
    let count: Int = (lists["hostaddr"] ?? lists["host"])?.count ?? 1
    let isRegular: Bool = lists.allSatisfy { key, list in
      list.count == count && (key == "port" || !list.contains(""))
    }
    guard count > 1, isRegular else {
      servers = [count > 1 ? ["target_session_attrs": "read-write"] : [:]]
      return
    }
    servers = (0..<count).map { index in
      lists.mapValues { $0[index].isEmpty ? "5432" : String($0[index]) }
    }
  }
}
