import AloftClientCore
import AloftSystem
public import AloftCluster
public import AloftSession

/// Clients of ``NodeOptions/sessionListen``.
extension Node {
  /// Makes a token with which a `SessionClient` is admitted as a principal: the one that
  /// ``Sessions/principal(_:)`` returns for the same name. Anyone with the token can use the
  /// principal's sessions, at any node, while it is valid.
  ///
  /// It is made with the first of the cluster's keys, and valid as long as that is one of them.
  /// ``clientToken(for:validFor:key:)`` makes one without a node. A connection that was made with
  /// the token ends with it.
  /// - Parameter limit: how long it is valid, by the nodes' clocks; nil for as long as the key is.
  /// - Throws: ``NodeFailure`` when the principal's name is empty or longer than 255 bytes, or the
  ///   node has ended.
  public func clientToken(
    for principal: String, validFor limit: Duration? = nil
  ) async throws -> String {
    try await Self.clientToken(for: principal, validFor: limit, key: firstKey())
  }

  /// Makes a token with the cluster's key, without a node.
  public static func clientToken(
    for principal: String, validFor limit: Duration? = nil, key: [UInt8]
  ) throws -> String {
    try token(for: principal, isPrefix: false, validFor: limit, key: key)
  }

  /// Makes a token for all principals whose names begin with a prefix, such as `login/`. A client
  /// names one of them by `SessionClient.acting(as:)`. Otherwise it is like
  /// ``clientToken(for:validFor:)``.
  /// - Throws: ``NodeFailure`` unless the prefix has 1 to 255 bytes and ends in one of the
  ///   separators `/`, `:`, `.`, `-` and `_`, or when the node has ended.
  public func clientToken(
    forPrefix prefix: String, validFor limit: Duration? = nil
  ) async throws -> String {
    try await Self.clientToken(forPrefix: prefix, validFor: limit, key: firstKey())
  }

  /// Makes a token for a prefix with the cluster's key, without a node.
  public static func clientToken(
    forPrefix prefix: String, validFor limit: Duration? = nil, key: [UInt8]
  ) throws -> String {
    try token(for: prefix, isPrefix: true, validFor: limit, key: key)
  }

  private func firstKey() async throws -> [UInt8] {
    guard let key = await onLoop({ $0.firstKey }) else { throw NodeFailure("the node has ended") }
    return key
  }

  private static func token(
    for name: String, isPrefix: Bool, validFor limit: Duration?, key: [UInt8]
  ) throws -> String {
    let expiry = limit.map { limit in
      let (seconds, rest) = limit.components
      return ClientToken.expiry(after: UInt64(max(0, seconds)) + (rest > 0 ? 1 : 0))
    }
    let token = ClientToken(principal: name, isPrefix: isPrefix, expiry: expiry ?? 0, key: key)
    guard let token else {
      throw NodeFailure(
        ClientToken.problem(of: name, isPrefix: isPrefix)
          ?? "a cluster key must have 16 to 1024 bytes, not \(key.count)")
    }
    return token.description
  }

  /// Counts of the listener for clients of sessions.
  public typealias ClientStatistics = ClientListenerStatistics

  /// Nil when the node doesn't listen for clients, and after its end.
  public func clientStatistics() async -> ClientStatistics? {
    await onLoop { $0.clientListener?.currentStatistics() } ?? nil
  }
}

extension NodeOptions.PrincipalLimits {
  /// Limits from a text such as `clients=500,requests=1000`; limits that it doesn't name have their
  /// defaults. The names are `sessions`, `bytes`, `clients`, `requests` and `request-bytes`;
  /// numbers may have units, as in `bytes=10MB`.
  /// - Throws: ``NodeFailure`` for an unknown name, and for a value that isn't a number above 0.
  public init(text: String) throws {
    self.init()
    for part in text.split(separator: ",") {
      let words = part.split(separator: "=", omittingEmptySubsequences: false).map {
        PlainText.Line.trimmed($0).lowercased()
      }
      guard words.count == 2, let field = Self.fields[words[0]],
        let value = words[0].hasSuffix("bytes") ? Written.bytes(words[1]) : Written.whole(words[1]),
        value > 0
      else {
        let names = Self.fields.keys.sorted().joined(separator: ", ")
        throw NodeFailure(
          "a principal's limit must be NAME=NUMBER, not `\(part)`; the names are \(names)")
      }
      self[keyPath: field] = value
    }
  }

  private static var fields: [String: WritableKeyPath<Self, Int>] {
    [
      "sessions": \.sessions, "bytes": \.bytes, "clients": \.clients, "requests": \.requests,
      "request-bytes": \.requestBytes,
    ]
  }
}
