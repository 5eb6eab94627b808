import AloftSystem
internal import COpenSSL

/// The other side of a connection, as errors call it.
package enum TLSPeer: Sendable {
  case client
  /// A server, whose certificate must have this name.
  case server(String)
  /// A node of a cluster, or its client. Names aren't checked.
  case node

  /// The name that a server's certificate must have.
  package var name: String? {
    if case .server(let name) = self { name } else { nil }
  }

  fileprivate var word: String {
    switch self {
    case .client: "client"
    case .server: "server"
    case .node: "other side"
    }
  }

  /// What a certificate has to be allowed for.
  fileprivate var purpose: String {
    switch self {
    case .client: "its extendedKeyUsage must include clientAuth"
    case .server: "its extendedKeyUsage must include serverAuth"
    case .node: "a node's certificate needs extendedKeyUsage = serverAuth, clientAuth"
    }
  }
}

/// Why a connection failed, for those who look after certificates.
enum TLSProblem {
  static func ofHandshake(_ ssl: OpaquePointer, _ peer: TLSPeer) -> String {
    let result = Int32(truncatingIfNeeded: unsafe SSL_get_verify_result(ssl))
    guard result != X509_V_OK, let text = unsafe X509_verify_cert_error_string(Int(result)) else {
      return last(hasPeer: false)
    }
    let hint =
      switch result {
      case X509_V_ERR_HOSTNAME_MISMATCH, X509_V_ERR_IP_ADDRESS_MISMATCH:
        "; it is not for \(peer.name ?? "this host")"
      case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY, X509_V_ERR_UNABLE_TO_VERIFY_LEAF_SIGNATURE:
        "; its authority isn't among the trusted ones, or the \(peer.word) doesn't send the "
          + "certificates between the two"
      case X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT, X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN:
        "; to trust it, add it to the authorities"
      case X509_V_ERR_INVALID_PURPOSE: "; \(peer.purpose)"
      case X509_V_ERR_CERT_HAS_EXPIRED, X509_V_ERR_CERT_NOT_YET_VALID:
        // A clock that is off is a frequent reason.
        "; by this machine's clock it is \(TimeOfDay.today)"
      default: ""
      }
    return "the \(peer.word)'s certificate was refused: \(unsafe String(cString: text))\(hint)"
  }

  /// What OpenSSL says of its last call.
  /// - Parameter hasPeer: whether the handshake was complete.
  static func last(hasPeer: Bool) -> String {
    let reason = Int32(truncatingIfNeeded: ERR_peek_last_error() & 0x7F_FFFF)
    switch reason {
    case SSL_R_HTTP_REQUEST where !hasPeer: return "the peer speaks HTTP without TLS"
    case SSL_R_WRONG_VERSION_NUMBER where !hasPeer: return "the peer doesn't speak TLS"
    case SSL_R_PEER_DID_NOT_RETURN_A_CERTIFICATE: return "the client has shown no certificate"
    default: return OpenSSLProblem.last()
    }
  }
}
