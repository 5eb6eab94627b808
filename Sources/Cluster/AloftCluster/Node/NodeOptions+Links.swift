import AloftEngine
import AloftLinks
import AloftLog
import AloftMembership
import AloftSession

extension NodeOptions {
  /// Checks all that can be checked without the data directory.
  func check() throws(NodeError) {
    try checkTexts()
    try checkMembership()
    try checkWriteWaitMax()
    for seed in seeds { try NodeAddress.check(seed, as: "a seed", mayBeName: true) }
    if let advertise { try NodeAddress.check(advertise, as: "this node") }
  }

  /// Makes one of a node's two tables of links: that of the home loop, which has the sockets, or
  /// that of the program's streams.
  func makeLinks(
    forProgram: Bool, as former: NodeIdentity? = nil, on loop: EventLoop, client: any LinkClient
  ) throws(NodeError) -> LinkTable {
    var links = LinkOptions(name: name, cluster: cluster, keys: keys)
    links.heartbeatInterval = timing.heartbeatMilliseconds
    if let former { (links.id, links.incarnation) = (former.id, former.incarnation) }
    if let simulation { unsafe links.random = { unsafe simulation.fill($0) } }
    if forProgram {
      (links.answersStream, links.receiptsStream) = (NodeStream.calls, NodeStream.farewells)
      links.messageStreams = [
        NodeStream.messages...NodeStream.messages, NodeStream.channels...NodeStream.channels + 255,
      ]
    } else {
      (links.answersStream, links.receiptsStream) = (NodeStream.entities, NodeStream.probes)
      configureSockets(&links)
    }
    do throws(LinkError) {
      return try LinkTable(loop: loop, options: links, client: client)
    } catch {
      throw NodeError(error.description)
    }
  }

  private func configureSockets(_ links: inout LinkOptions) {
    // When a network works again, its links are up within twice that time.
    links.silentHeartbeatsMax = 20
    // Within a second, TCP has sent a lost packet twice more.
    links.stallTimeout = max(1_000, 20 * timing.heartbeatMilliseconds)
    if faults.contains(.heartbeatsVouch) { links.stallTimeout = 0 }
    links.provesReplacements = !faults.contains(.replacementUnproven)
    links.connectTimeout = 10 * timing.heartbeatMilliseconds
    links.backoffMax = 10 * timing.heartbeatMilliseconds
    links.plaintextOffLoopback = plaintextOffLoopback
    links.tls = tls?.inner
  }
}
