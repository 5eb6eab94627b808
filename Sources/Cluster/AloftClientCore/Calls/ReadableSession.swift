/// A node's or a client's session, with the cheapest way to read it.
package protocol ReadableSession: ClusterSession {
  /// A read with any consistency.
  nonisolated(nonsending) func read(as consistency: SessionClientCore.Consistency) async throws
    -> SessionContents
}

extension ReadableSession {
  /// Nil if there is no such session, or it has ended.
  package nonisolated(nonsending) func readIfOpen() async throws -> SessionContents? {
    do {
      return try await read(as: .linearizable)
    } catch let failure as SessionFailure where [.unknown, .closed].contains(failure.code) {
      return nil
    }
  }
}
