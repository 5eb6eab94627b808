import AloftMCP

/// An admitted message for the home of its session: a line with a JSON array, and then the body.
package struct RelayedCall {
  /// That of the node which the sender takes for the home.
  let incarnation: Int
  let session: String
  let principal: String?
  let revision: String?
  let body: [UInt8]

  var bytes: [UInt8] {
    let head: JSON = [
      .integer(incarnation), session.json, principal?.json ?? .null, revision?.json ?? .null,
    ]
    return head.bytes + [0x0A] + body
  }
}

extension RelayedCall {
  package init?(_ bytes: ArraySlice<UInt8>) {
    guard let end = bytes.firstIndex(of: 0x0A),
      let head = try? JSONScanner.check(Array(bytes[..<end])).elements, head.count >= 4,
      let incarnation = head[0].integer, let session = head[1].string
    else { return nil }
    self.init(
      incarnation: incarnation, session: session, principal: head[2].string,
      revision: head[3].string, body: Array(bytes[(end + 1)...]))
  }
}
