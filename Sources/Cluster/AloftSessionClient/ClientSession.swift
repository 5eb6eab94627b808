public import AloftClientCore
internal import AloftSession

/// A session of a ``SessionClient``, identified by its ID, whichever node serves it.
///
/// **Threads**: any. Calls suspend for the client's patience at most, and throw `SessionFailure`.
public struct ClientSession: ClusterSession {
  /// Its ID, as a text of 32 characters that can't be guessed or forged. With it, the session's
  /// principal can use the session from any client.
  public let id: String
  /// The same as `id`, with the name that a node's own `Session` uses.
  public var text: String { id }
  let client: SessionClient

  init(id: String, client: SessionClient) {
    self.id = SessionKeys.written(id)
    self.client = client
  }

  var caller: RoutedCaller<ClientRoute> {
    RoutedCaller(client.route, id, milliseconds: client.patience)
  }
  public var calls: SessionCalls { SessionCalls(caller) }

  /// How recent a read has to be. A node's own `Session` uses the same name.
  public typealias Consistency = SessionClient.Consistency

  public static func == (a: ClientSession, b: ClientSession) -> Bool { a.id == b.id }

  public func hash(into hasher: inout Hasher) { hasher.combine(id) }

  /// The contents of a session.
  public typealias Contents = SessionContents

  // MARK: Reading

  /// Reads the session. By default the result shows everything that was acknowledged to anyone
  /// before, unless a machine is paused together with its clocks: see ``readConfirmed()``. With
  /// `atLeast` it may be older, and costs less.
  public func read(
    _ consistency: SessionClient.Consistency = .linearizable
  ) async throws -> Contents {
    try await caller.read(consistency.inner)
  }

  /// Reads the session, and has a quorum or the database confirm its state or its absence. So the
  /// state isn't stale even if a machine was paused together with its clocks. It costs a write and
  /// a read, changes nothing, and fails when a write would.
  public func readConfirmed() async throws -> Contents { try await caller.read(.confirmed) }

  // MARK: The outbox

  /// An event of a session's outbox.
  public typealias Event = SessionEvent

  /// The outbox's unacknowledged events from a number on, and then each as it is published: in
  /// order, each once, even if connections fail. While the sequence is iterated, the client is
  /// attached and the session doesn't expire.
  ///
  /// A subscriber that misses events, because others acknowledge them, fails with `limit`. A number
  /// beyond the next event's is `invalid`: it is an earlier session's. So is a subscription during
  /// which the store has lost commits.
  /// - Throws: `SessionFailure`; so does the sequence: `closed` or `unknown` when the session has
  ///   ended, `notAccepting` when the client has.
  public func subscribe(
    from number: UInt64 = 0
  ) async throws -> AsyncThrowingStream<Event, any Error> {
    try await caller.subscribe(from: number, Event.init)
  }

  /// The same. Unless it `countsAsUse`, the session expires as if nobody were subscribed, and the
  /// sequence then throws `closed`.
  public func subscribe(
    from number: UInt64 = 0, countsAsUse: Bool
  ) async throws -> AsyncThrowingStream<Event, any Error> {
    try await caller.subscribe(from: number, countsAsUse: countsAsUse, Event.init)
  }

  /// Attaches the client to the session, which doesn't expire until ``ClientAttachment/detach()``.
  /// The attachment is renewed after each reconnection.
  public func attach() async throws -> ClientAttachment {
    let attachment = RemoteAttachment(client.route)
    let contents = try await caller.attach(attachment, from: nil)
    return ClientAttachment(session: self, contents: contents, attachment: attachment)
  }
}

/// An attachment of a client to a session: see ``ClientSession/attach()``.
public struct ClientAttachment: Sendable {
  /// The session.
  public let session: ClientSession
  /// The session's contents at the time of attaching.
  public let contents: ClientSession.Contents
  let attachment: RemoteAttachment<ClientRoute>

  /// Ends the attachment. Any thread; idempotent.
  public func detach() { attachment.detach() }
}

extension SessionClient {
  /// How recent a read has to be.
  public enum Consistency: Sendable, Hashable {
    /// It shows everything that was acknowledged before. The session's owner answers. Its lease
    /// assumes that no machine is paused together with its clocks, which
    /// ``ClientSession/readConfirmed()`` doesn't.
    case linearizable
    /// It shows this version or a later one. The node to which the client is connected answers by
    /// itself if it has that, and asks the owner otherwise. Use `SessionContents.version`,
    /// the version that a write returned, or ``SessionClient/token``: with the latter a client
    /// never reads an older state.
    case atLeast(UInt64)

    var inner: SessionClientCore.Consistency {
      switch self {
      case .linearizable: .linearizable
      case .atLeast(let token): .atLeast(token)
      }
    }
  }
}
