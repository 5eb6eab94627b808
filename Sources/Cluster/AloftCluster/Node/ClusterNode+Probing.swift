import AloftEngine
package import AloftMembership

extension ClusterNode {
  /// Finds out whether a process listens at an address. There is no answer if the node stops first.
  package func probe(_ text: String, _ answer: @escaping (ProbeResult) -> Void) {
    guard !isStopped, let address = SocketAddress(text: text) else { return answer(.unknown) }
    let probe = Probe(loop, address) { [self] probe, result in
      probes.removeAll { $0 === probe }
      answer(result)
    }
    probes.append(probe)
    probe.begin()
  }
}
