package import AloftClientCore
import AloftEngine
import AloftMembership
import AloftSession

/// Serves each ``TokenRequest`` as a client that connects, sends one frame and leaves. So such
/// requests have the rights, limits and queues of all other clients with their token.
extension ClientListener {
  /// The node answers shortly after a request's deadline, with more than the timer here knows.
  private static let answerDelayMs: UInt64 = 250

  /// What a token grants whose secret was sent, and not proved.
  package func authenticate(_ token: ClientToken) -> Result<ClientGrant, ClientRefusal> {
    do throws(ClientRefusal) {
      let claim: ClientGreeting = try claim(
        of: token.principal, sentTag: token.sentTag, expiry: token.expiry)
      guard ClientToken.isEqual(token.secret, claim.secret) else { throw .badToken }
      return .success(claim.grant)
    } catch {
      count(error)
      return .failure(error)
    }
  }

  /// Carries a request out. `done` is called once, unless the loop ends before.
  package func serve(
    _ request: TokenRequest,
    _ done: @escaping @Sendable (Result<TokenRequest.Answer, ClientRefusal>) -> Void
  ) {
    let grant: ClientGrant
    switch request.grant.map(Result.success) ?? authenticate(request.token) {
    case .success(let granted): grant = granted
    case .failure(let refusal): return done(.failure(refusal))
    }
    guard let sessions, let keys: SessionKeys = servingKeys,
      let id: String = request.id(at: sessions, keys)
    else { return done(.failure(.notReady)) }
    // An owner of format version 8 would remove a closed session together with its creation's key.
    guard !request.isKeyedCreation || sessions.owner.formatVersion >= Forms.causal else {
      return done(.failure(.formatVersion))
    }
    let (frame, refusal): ([UInt8], SessionOutcome?) = request.frame(for: id)
    if let refusal { return done(.success(TokenRequest.Answer(outcome: refusal))) }

    let channel = TokenRequestChannel(unanswered: request.unanswered)
    let connection = ListenerConnection(.request(channel))
    guard enterShare(connection, grant) else {
      count(.tooMany)
      return done(.failure(.tooMany))
    }
    connection.isUp = true
    connection.parser.lengthMax = options.frameMax
    channel.onAnswer = { [weak self, weak connection] answer in
      // The listener is still working on the connection, further up the stack.
      nonisolated(unsafe) let connection: ListenerConnection? = connection
      self?.loop.executeUnrefused { [weak self] in
        if let connection = unsafe connection { self?.end(connection) }
        done(.success(TokenRequest.Answer(outcome: answer.outcome, id: id, state: answer.state)))
      }
    }
    connection.timer = loop.timers.start(
      afterMilliseconds: UInt64(request.milliseconds) + Self.answerDelayMs
    ) { [weak connection] in
      connection?.timer = nil
      channel.close()
    }
    if !(unsafe frame.withUnsafeBytes { unsafe take($0, of: connection) }) { channel.close() }
  }
}

/// Takes the frames that the listener sends to the client of a ``TokenRequest``.
final class TokenRequestChannel {
  /// Called once.
  var onAnswer: ((TokenRequest.Answer) -> Void)?
  private let unanswered: TokenRequest.Answer

  init(unanswered: TokenRequest.Answer) { self.unanswered = unanswered }

  func send(_ frame: [UInt8]) {
    // The length, the kind, the request's number and the node's index come before the outcome.
    let (kindOffset, outcomeOffset): (Int, Int) = (4, 17)
    guard frame[kindOffset] == ClientFrameKind.answer.rawValue else { return }
    let answer: TokenRequest.Answer? = unsafe frame[outcomeOffset...].withUnsafeBytes {
      unsafe SessionWire.answer($0).map { outcome, view in
        TokenRequest.Answer(outcome: outcome, state: view.map { unsafe Array($0.bytes) } ?? [])
      }
    }
    onAnswer.take()?(answer ?? unanswered)
  }

  func close() { onAnswer.take()?(unanswered) }
}
