import AloftClientCore
import AloftCluster
import AloftHTTP
import AloftHTTPCodec
import AloftSession

/// Reads and checks the parts of an HTTP request to a session. Each function throws an `HTTPError`
/// that says what is allowed, and quotes nothing from the request.
final class SessionHTTPRequest {
  static let stateBytesMax: Int = Int(SessionLimits().stateMax)
  /// 49 days, which a session stores in 32 bits of milliseconds.
  static let idleSecondsMax: UInt64 = 49 * 86_400
  /// 100 years.
  static let lifetimeSecondsMax: UInt64 = 36_500 * 86_400

  let token: ClientToken
  /// Set if the token was authenticated before the body was read.
  var grant: ClientGrant?
  let http: HTTPRequest
  private let query: HTTPParameters
  private let arrival: ContinuousClock.Instant = .now

  /// - Parameter names: the route's own query parameters. Any other is rejected, because a misspelt
  ///   timeout would otherwise make a session that never ends.
  init(_ http: HTTPRequest, allowing names: [String]) throws {
    let words: [Substring] = (http.fields["authorization"] ?? "").split(separator: " ")
    guard words.count == 2, words[0].lowercased() == "bearer",
      let token = ClientToken(text: String(words[1]))
    else {
      throw HTTPError(
        .unauthorized, "send `Authorization: Bearer TOKEN`, with a token from `aloft-node token`")
    }
    (self.token, self.http, query) = (token, http, http.queryParameters)
    // Decoding replaces invalid bytes, so different names would become the same one.
    let target: [UInt8] = URLEncoding.decode(Array(http.head.target.utf8)[...])
    guard String(validating: target, as: UTF8.self) != nil else {
      throw HTTPError(.badRequest, "the path and the query must be percent-encoded UTF-8")
    }
    let allowed: [String] = names + ["principal", "timeout-ms"]
    let given: [String] = query.map(\.name)
    guard given.allSatisfy(allowed.contains), Set(given).count == given.count else {
      let list: String = allowed.joined(separator: ", ")
      throw HTTPError(.badRequest, "the query may have each of these parameters once: \(list)")
    }
  }

  /// The request for the node.
  func forNode(_ action: TokenRequest.Action) throws -> TokenRequest {
    let limit: UInt64 = try number("timeout-ms", 1...60_000) ?? 10_000
    let waited = UInt64((ContinuousClock.now - arrival) / .milliseconds(1))
    guard waited < limit else {
      throw HTTPError(.serviceUnavailable, "timeout-ms has passed before the body was complete")
    }
    return try TokenRequest(
      action, on: target(), token: token, grant: grant, as: query["principal"],
      milliseconds: UInt32(limit - waited))
  }

  private func target() throws -> TokenRequest.Target {
    if let id: String = http.parameters["id"] { return .id(id) }
    guard let name: String = http.parameters["name"] else { return .new }
    guard name.utf8.count <= 255 else {
      throw HTTPError(.targetTooLong, "a session's name must have at most 255 bytes")
    }
    return .name(name)
  }

  // MARK: The query

  func number(_ name: String, _ range: ClosedRange<UInt64>) throws -> UInt64? {
    guard let text: String = query[name] else { return nil }
    guard let value = UInt64(text), range.contains(value) else {
      throw HTTPError(
        .badRequest,
        "\(name) must be a whole number from \(range.lowerBound) to \(range.upperBound)")
    }
    return value
  }

  /// The new value of a timeout, in milliseconds.
  func timeout(upTo secondsMax: UInt64) throws -> UInt64 {
    _ = try query.require("seconds")
    return try (number("seconds", 0...secondsMax) ?? 0) * 1_000
  }

  func flag(_ name: String) throws -> Bool { try query.get(name, as: Bool.self) ?? false }

  static let optionNames: [String] = ["idle-timeout", "lifetime", "durability", "state-max"]

  /// The options of a new session.
  func options() throws -> SessionOptions {
    var options = SessionOptions()
    options.idleTimeoutMs = UInt32(try number("idle-timeout", 0...Self.idleSecondsMax) ?? 0) * 1_000
    options.lifetimeMs = try (number("lifetime", 0...Self.lifetimeSecondsMax) ?? 0) * 1_000
    if let bytes: UInt64 = try number("state-max", 1...UInt64(Self.stateBytesMax)) {
      options.stateMax = UInt32(bytes)
    }
    switch query["durability"] {
    case nil, "replicated": options.durability = .replicated
    case "durable": options.durability = .durable
    default: throw HTTPError(.badRequest, "durability must be replicated or durable")
    }
    return options
  }

  // MARK: Header fields

  /// A write with the request's condition and idempotency key.
  func write(_ operation: SessionOperation) throws -> TokenRequest.Action {
    let isCreation: Bool = http.method == .post
    // A condition that was ignored would let a write replace what its client meant to keep.
    guard http.fields["if-none-match"] == nil, !isCreation || http.fields["if-match"] == nil else {
      throw HTTPError(
        .badRequest, "only If-Match is supported, and not by POST, which never replaces a session")
    }
    guard http.fields["content-range"] == nil else {
      throw HTTPError(.badRequest, "Content-Range isn't supported: send the whole state")
    }
    return .write(operation, expected: expectedVersion, key: try idempotencyKey())
  }

  /// The version that `If-Match` demands; nil if any will do. Versions only rise, so only the
  /// greatest in a list can be current. Any other tag stands for 0, which no session has.
  var expectedVersion: UInt64? {
    let fields: [String] = http.fields.values(of: "if-match")
    if fields.isEmpty || fields == ["*"] { return nil }
    let tags: [Substring] = fields.flatMap { $0.split { $0 == "," || $0.isWhitespace } }
    return tags.map { tag in
      UInt64(tag.dropFirst().dropLast()).flatMap { Self.entityTag($0) == tag ? $0 : nil } ?? 0
    }.max() ?? 0
  }

  static func entityTag(_ version: UInt64) -> String { "\"\(version)\"" }

  /// A short key is likely to be a counter or a constant, which another write will have, too.
  private func idempotencyKey() throws -> String? {
    let keys: [String] = http.fields.values(of: "idempotency-key")
    guard let key: String = keys.first else { return nil }
    guard keys.count == 1, (16...255).contains(key.utf8.count),
      key.utf8.allSatisfy({ 0x21...0x7E ~= $0 })
    else {
      throw HTTPError(
        .badRequest,
        "Idempotency-Key must have 16 to 255 visible ASCII characters: use a new UUID for each "
          + "write, and the same one for its retries")
    }
    return key
  }
}
