public import AloftCluster

/// Keys and certificates that change while the node runs.
extension Node {
  /// Replaces the cluster's keys, for links from now on; those that are up stay up. The first key
  /// is used for proofs, and all are accepted. Clients whose tokens were made with a removed key
  /// are disconnected. Any thread.
  ///
  /// To change a key without downtime, update all nodes three times: add the new key at the end,
  /// then put it first, then remove the old one.
  /// - Throws: ``NodeFailure`` when a key has less than 16 bytes, or the node has ended.
  public func setKeys(_ keys: [[UInt8]]) async throws {
    try await change { try $0.setKeys(keys) }
  }

  /// Replaces the certificates, for links from now on; those that are up stay up. Any thread.
  /// - Throws: ``NodeFailure`` when they can't be read or don't match, the node's links are in
  ///   plain text, or it has ended.
  public func setCertificates(_ tls: NodeOptions.TLS) async throws {
    try await change { try $0.setTLS(tls.inner) }
  }

  /// Replaces the store's connection string with that of these options, for new connections.
  package func setStore(of options: NodeOptions) async throws {
    try await change(options.storeReplacement())
  }

  private func change(
    _ body: @escaping @Sendable (ClusterNode) throws -> Void
  ) async throws {
    let problem: String?? = await onLoop { node -> String? in
      do {
        try body(node)
        return nil
      } catch {
        return "\(error)"
      }
    }
    guard let problem else { throw NodeFailure("the node has ended") }
    if let problem { throw NodeFailure(problem) }
  }
}
