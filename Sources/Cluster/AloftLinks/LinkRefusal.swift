/// Why a link wasn't established. The numbers are on the wire.
package enum LinkRefusal: UInt8, Hashable, Sendable, CaseIterable {
  /// The first bytes aren't a hello.
  case notALink = 1
  case version
  case clusterName
  /// The peer doesn't have a cluster key that is accepted here, or has repeated a recorded proof.
  case notAuthentic
  /// The node reached itself.
  case itself
  /// Another node has the same name.
  case sameName
  /// Our own nonce was sent back.
  case reflected
  /// There is a link between the two, or a better one is being established. Not counted as a
  /// failure.
  case duplicate
  /// A heartbeat connection without a link.
  case noLink
  /// The maximum number of peers or handshakes is reached.
  case tooMany
  case timedOut
  /// Plain text to or from another machine.
  case plaintext
  /// No encrypted connection could be made, for example because a certificate is missing, has
  /// expired, or was issued by an unknown authority.
  case encryption
  /// The connection ended during the handshake.
  case ended
  /// A later incarnation of the node has a link.
  case superseded
  /// The name of a seed has no address, so nothing was dialled.
  case unknownHost

  /// A refusal with details, for example what is wrong with a certificate.
  package struct Told: Hashable, Sendable, CustomStringConvertible {
    package let reason: LinkRefusal
    package let why: String?
    package var description: String {
      why.map { "\(reason.description): \($0)" } ?? reason.description
    }

    package init(reason: LinkRefusal, why: String?) { (self.reason, self.why) = (reason, why) }
  }

  package var description: String {
    switch self {
    case .notALink: "the data doesn't follow the protocol of links"
    case .version: "the versions of the protocol differ"
    case .clusterName: "it belongs to another cluster"
    case .notAuthentic: "it does not have the cluster's key"
    case .itself: "the node reached itself"
    case .sameName: "another node has the same name"
    case .reflected: "this node's own challenge was sent back"
    case .duplicate: "there is a link already"
    case .noLink: "a heartbeat connection has no link"
    case .tooMany: "too many links or handshakes"
    case .timedOut: "the handshake took too long"
    case .plaintext: "plain text is allowed on loopback only: configure certificates"
    case .encryption: "no encrypted connection could be made"
    case .ended: "the connection ended during the handshake"
    case .superseded: "a later incarnation of the node has a link"
    case .unknownHost: "its name has no address yet, and is resolved again"
    }
  }
}
