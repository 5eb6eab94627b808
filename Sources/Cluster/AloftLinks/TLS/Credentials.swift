/// Checks a node's keys and certificates before it is started.
package enum Credentials {
  /// - Throws: what is wrong with the keys or the certificates, in the words of a node's error.
  package static func check(keys: [[UInt8]], tls: TLSOptions?) throws(LinkError) {
    try ClusterKeys.check(keys)
    if let tls { _ = try ClusterTLSContext(tls) }
  }
}
