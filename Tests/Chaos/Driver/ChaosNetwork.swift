import BenchSupport
import Foundation

/// A network namespace for each node, joined by a bridge in one more; what may not pass is dropped
/// by iptables where it comes in. Needs root. All of it goes with the last reference.
final class ChaosNetwork {
  private let name = "aloft-chaos-\(getpid())"
  private let count: Int
  private var slowSwitch: Child?
  private var hub: String { "\(name)-hub" }
  /// Where nodes listen for each other.
  static let linkPort = 7000

  init(_ count: Int) throws {
    self.count = count
    guard geteuid() == 0 else { throw BenchError("partitions need root: run it with sudo") }
    try run("ip netns add \(hub) && ip -n \(hub) link add bridge type bridge")
    try run("ip -n \(hub) link set bridge up")
    for node in 0..<count {
      let own = space(node)
      try run("ip netns add \(own) && ip -n \(own) link set lo up")
      try run("ip -n \(own) link add wire type veth peer name port\(node) netns \(hub)")
      try run("ip -n \(own) link set wire address 02:00:00:00:00:0\(node + 1)")
      try run("ip -n \(own) addr add \(address(node))/24 dev wire && ip -n \(own) link set wire up")
      try run("ip -n \(hub) link set port\(node) master bridge up")
    }
  }

  deinit {
    for node in 0..<count { try? run("ip netns del \(space(node))") }
    try? run("ip netns del \(hub)")
  }

  private func run(_ command: String) throws {
    guard system(command) == 0 else { throw BenchError("failed: \(command)") }
  }

  private func space(_ node: Int) -> String { "\(name)-\(node)" }
  func address(_ node: Int) -> String { "10.77.0.\(node + 1)" }

  /// What runs a program in a node's namespace.
  func prefix(_ node: Int) -> [String] { ["/usr/bin/env", "ip", "netns", "exec", space(node)] }

  /// Nothing that one sends to another comes there, for each of these pairs.
  func cut(_ pairs: [(from: Int, to: Int)]) throws {
    for node in 0..<count {
      let rules = pairs.filter { $0.to == node }.map { "-A INPUT -s \(address($0.from)) -j DROP" }
      if !rules.isEmpty { try add(rules, at: node) }
    }
  }

  /// A node's firewall answers all that comes over its links with a reset. Clients still reach it.
  /// - Parameter bothWays: the others' firewalls do the same with what comes from it.
  func reject(_ node: Int, bothWays: Bool) throws {
    func rules(from source: String) -> [String] {
      ["--sport", "--dport"].map {
        "-A INPUT -s \(source) -p tcp \($0) \(Self.linkPort) -j REJECT --reject-with tcp-reset"
      }
    }
    try add(rules(from: "0.0.0.0/0"), at: node)
    for other in 0..<count where bothWays && other != node {
      try add(rules(from: address(node)), at: other)
    }
  }

  /// Loses all packets of the connection that has brought a node most from another one.
  func loseFlow(of node: Int) throws {
    let inside: String = "ip netns exec \(space(node))"
    try run(
      #"""
      set -- $(\#(inside) ss -HtniO state established \
        '( sport = :\#(Self.linkPort) or dport = :\#(Self.linkPort) )' |
        sed -nE 's/^[^:]*:([0-9]+)[^:]*:([0-9]+) .*bytes_received:([0-9]+).*/\3 \1 \2/p' | sort -rn)
      \#(inside) iptables -A INPUT -p tcp --dport "$2" --sport "$3" -j DROP &&
        \#(inside) iptables -A OUTPUT -p tcp --sport "$2" --dport "$3" -j DROP
      """#)
  }

  /// Loses the packets above 1,450 bytes that one node sends to another, as a tunnel may.
  func loseLargePackets(from source: Int, to node: Int) throws {
    try add(["-A INPUT -s \(address(source)) -m length --length 1451:65535 -j DROP"], at: node)
  }

  /// All at once.
  private func add(_ rules: [String], at node: Int) throws {
    let text = (["*filter"] + rules + ["COMMIT"]).joined(separator: "\\n") + "\\n"
    try run("printf '\(text)' | ip netns exec \(space(node)) iptables-restore -n")
  }

  func heal() throws {
    for node in 0..<count { try run("ip netns exec \(space(node)) iptables -F") }
  }

  /// A switch that delays every frame takes the place of the bridge, until ``bringNear()``.
  func moveApart(roundTripMilliseconds: Int, tools: String) throws {
    let ports: [String] = (0..<count).map { "port\($0)" }
    let command: [String] = ["\(tools)/slow-switch", "\(roundTripMilliseconds / 2)"] + ports
    slowSwitch = try Child(
      path: "/usr/bin/env", arguments: ["ip", "netns", "exec", hub] + command, cpu: nil)
    _ = try slowSwitch?.readLine(within: .seconds(30))
    for port in ports { try run("ip -n \(hub) link set \(port) nomaster") }
  }

  func bringNear() throws {
    for node in 0..<count { try run("ip -n \(hub) link set port\(node) master bridge") }
    slowSwitch = nil
  }
}
