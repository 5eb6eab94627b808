import AloftCluster
import AloftEngine
import AloftMembership
import AloftUV
import Foundation
import Testing

/// Seeds that are hosts' names, as of a service whose machines come and go: looked up off the loop,
/// again and again, until the node is let in. The name server is the test's own.
@Suite("Seeds that are hosts' names", .serialized)
struct SeedStories {
  /// A node on a loop of its own.
  private final class Member {
    let group: LoopGroup
    let node = Guarded<ClusterNode?>(nil)
    let refusals = Guarded<[String]>([])
    let isIn = Guarded(false)

    init(_ name: String, _ folder: String, _ change: (inout NodeOptions) -> Void) throws {
      var groupOptions = LoopGroupOptions()
      groupOptions.connectionsMax = 64
      group = try LoopGroup(groupOptions)
      var options = NodeOptions(name: name, keys: [Node.key], data: "\(folder)/\(name)")
      options.timing = .relaxed
      options.diskReserve = 1 << 20
      change(&options)
      let member: ClusterNode? = try? group.startNode(options) { [refusals, isIn] event in
        if case .joined = event { isIn.with { $0 = true } }
        guard case .refused(let address, let why) = event else { return }
        refusals.with { $0.append("\(address): \(why)") }
      }
      node.with { $0 = member }
    }

    func end() {
      let stopped = Guarded(false)
      node.now?.loop.executeUnrefused { [node] in
        node.now?.stop { stopped.with { $0 = true } }
      }
      #expect(eventually { stopped.now })
      node.with { $0 = nil }
      group.stopAndJoin()
    }
  }

  private func withFolder(_ body: (String) throws -> Void) throws {
    let folder = FileManager.default.temporaryDirectory.path + "/aloft-seeds-\(UUID())"
    try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true)
    defer { try? FileManager.default.removeItem(atPath: folder) }
    try body(folder)
  }

  @Test("A name that nobody knows yet is waited for, and one whose address changes is found")
  func late() throws {
    try withFolder { folder in
      let a = try Member("a", folder) { _ in }
      defer { a.end() }
      let port = try #require(a.node.now?.address.port)
      let asked = Guarded<[String]>([])
      let hosts = HostNames { host in
        let count = asked.with {
          $0.append(host)
          return $0.count
        }
        if count == 1 { return .failed("nobody knows it") }
        // At first somebody else is there, who has gone.
        let all = count == 2 ? ["127.0.0.9"] : ["127.0.0.8", "127.0.0.1"]
        return .found(all.map { .ip(host: $0, port: 0) })
      }
      let b = try Member("b", folder) {
        $0.seeds = [.ip(host: "nodes.example", port: port)]
        $0.hosts = hosts
      }
      defer { b.end() }
      #expect(eventually { b.isIn.now })
      #expect(Set(asked.now) == ["nodes.example"] && asked.now.count >= 3)
      let told = b.refusals.now.filter { $0.hasPrefix("nodes.example:\(port): ") }
      #expect(told.count == 1 && told[0].hasSuffix("nobody knows it"), "\(b.refusals.now)")
    }
  }

  @Test("A name behind which there is nobody else yet founds no cluster, and that is told")
  func alone() throws {
    try withFolder { folder in
      let own = SocketAddress.ip(host: "127.0.0.1", port: 7_001)
      let b = try Member("b", folder) {
        $0.advertise = own
        $0.seeds = [.ip(host: "nodes.example", port: 7_001)]
        $0.hosts = HostNames { _ in .found([own]) }
      }
      defer { b.end() }
      #expect(eventually { b.refusals.now.contains { $0.contains("no other address") } })
      #expect(b.node.now?.isFounder == false && !b.isIn.now)
    }
  }

  @Test("A node's own name becomes its IPv4 address, if it has one")
  func own() throws {
    func resolved(_ found: HostNames.Answer) throws -> String {
      let address = SocketAddress.ip(host: "me.example", port: 7)
      return "\(try NodeAddress.resolved(address, by: HostNames { _ in found }))"
    }
    let six = SocketAddress.ip(host: "fd00::1", port: 0)
    #expect(try resolved(.found([six, .ip(host: "10.0.0.1", port: 0)])) == "10.0.0.1:7")
    #expect(try resolved(.found([six])) == "[fd00::1]:7")
    #expect { try resolved(.failed("nobody knows it")) } throws: {
      "\($0)" == "no address is known for the host me.example: nobody knows it"
    }
  }

  @Test(
    "What can't be a host's name is told from one",
    arguments: [
      ("node-1", true), ("a.b.example.", true), ("my_service", true), ("123456789012", true),
      ("10.0.0.256", false), ("10.1", false), ("7001", false), ("a..b", false), ("", false),
      ("a b", false), ("k\u{F6}ln", false), ("::g", false),
      (String(repeating: "a", count: 64), false),
    ])
  func names(host: String, isName: Bool) {
    #expect((HostNames.problem(of: host) == nil) == isName)
  }
}
