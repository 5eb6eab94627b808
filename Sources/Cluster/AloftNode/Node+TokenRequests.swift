import Aloft
import AloftAtomics
package import AloftClientCore
package import AloftCluster
import AloftEngine

/// Requests that bring their own token, for a node with `NodeOptions.servesTokenRequests`.
extension Node {
  /// Checks a token, and returns what it grants.
  package func authenticate(_ token: ClientToken) async throws(ClientRefusal) -> ClientGrant {
    let result: Result<ClientGrant, ClientRefusal>?? = await onLoop {
      $0.clientListener?.authenticate(token)
    }
    return try (result.flatMap { $0 } ?? .failure(.notReady)).get()
  }

  /// Carries a request out within its timeout.
  package func serve(_ request: TokenRequest) async throws(ClientRefusal) -> TokenRequest.Answer {
    typealias Reply = Result<TokenRequest.Answer, ClientRefusal>
    let node: Carried = carried
    return try await Promise<Reply>.value(ended: .success(request.unanswered)) { promise in
      relay.loops.send {
        guard let listener: ClientListener = node.value?.clientListener else {
          return promise.complete(.failure(.notReady))
        }
        listener.serve(request) { promise.complete($0) }
      }
    }.get()
  }
}
