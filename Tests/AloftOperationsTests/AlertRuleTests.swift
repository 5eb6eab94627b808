import Aloft
import AloftNode
import AloftOperations
import Foundation
import TestSupport
import Testing

/// The alert rules that are shipped, held against the figures of real nodes.
@Suite(.timeLimit(.minutes(2)))
struct AlertRuleTests {
  @Test("Every figure in the rules is exposed by a leader")
  func exposed() async throws {
    let file = URL(fileURLWithPath: #filePath + "/../../../packaging/prometheus/alerts.yml")
    let rules = try String(contentsOf: file.standardized, encoding: .utf8)
    var missing = Set(rules.matches(of: /aloft_[a-z_]+/).map { String($0.output) })
    // Tests/operations/store_readiness.py looks for those of a store.
    missing = missing.filter { !$0.hasPrefix("aloft_store_") }
    #expect(missing.count > 10)
    let authority = try CertificateAuthority()
    try authority.make("node", days: 2)
    func bytes(_ name: String) throws -> [UInt8] {
      Array(try Data(contentsOf: URL(fileURLWithPath: authority.path(name))))
    }
    var nodes: [(runtime: Runtime, node: Node)] = []
    for name in ["a", "b"] {
      let key: [UInt8] = Array("a key for the tests of alerts".utf8)
      var options = NodeOptions(name: name, keys: [key], data: authority.path("data-\(name)"))
      options.timing = .relaxed
      options.tls = try NodeOptions.TLS(
        certificate: bytes("node.pem"), privateKey: bytes("node.key"), authorities: bytes("ca.pem"))
      if let first = nodes.first { options.seeds = [await first.node.address] }
      let runtime = try Runtime(.init(eventLoops: 1, connectionsMax: 64))
      nodes.append((runtime, try await runtime.join(options)))
    }
    var readings: [Reading] = []
    for _ in 0..<2_000 where !missing.isEmpty {
      try await Task.sleep(for: .milliseconds(10))
      readings = await Instruments(nodes[0].runtime, node: nodes[0].node).read()
      missing.subtract(readings.map(\.name))
    }
    #expect(missing == [])
    if case .level(let time)? = readings.first(where: { $0.labels.first?.1 == "node" })?.value {
      #expect(abs(time - Date().timeIntervalSince1970 - 2 * 86_400) < 3_600)
    } else {
      Issue.record("the node's certificate has no figure")
    }
    for (runtime, node) in nodes {
      await node.shutdown()
      await runtime.shutdown(within: .seconds(1))
    }
    withExtendedLifetime(authority) {}
  }
}
