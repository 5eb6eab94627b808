import AloftNode
import Foundation

// Aloft's own tests count this file's round trips, with a stand-in for the protocol.
#if canImport(Hummingbird)
  import Hummingbird
#endif

/// Keeps the values of Hummingbird's persist framework in a cluster, so that every process has
/// them and they survive the loss of one.
///
/// ```swift
/// let persist = AloftPersistDriver(node.sessions)
/// ```
/// Each key is a named session with the value as JSON, and its expiry is a lifetime. Calls
/// throw `PersistError`, or `SessionFailure` when the cluster can't answer or a limit is reached.
public struct AloftPersistDriver: PersistDriver {
  private let sessions: Sessions
  private let namespace: String
  private let options: SessionOptions

  /// - Parameters:
  ///   - sessions: those of this process's node.
  ///   - namespace: drivers with different ones share no keys.
  ///   - options: for new keys. A single node needs the durability `durable`; `stateMax` limits a
  ///     value. The lifetime is ignored.
  public init(
    _ sessions: Sessions, namespace: String = "persist",
    options: SessionOptions = SessionOptions(stateMax: 1 << 20)
  ) {
    self.sessions = sessions
    self.namespace = namespace
    self.options = options
  }

  /// Stores a new key. Of any number of callers, all but one get `PersistError.duplicate`.
  public func create(key: String, value: some Codable & Sendable, expires: Duration?) async throws {
    let state = Array(try JSONEncoder().encode(value))
    guard try await add(state, named: name(of: key), expires: expires) else {
      throw PersistError.duplicate
    }
  }

  /// Stores a value. Without `expires`, a key that exists keeps its expiry.
  public func set(key: String, value: some Codable & Sendable, expires: Duration?) async throws {
    let state = Array(try JSONEncoder().encode(value))
    let name: String = try await name(of: key)
    if try await overwrite(state, named: name, expires: expires) { return }
    if try await add(state, named: name, expires: expires) { return }
    // Another caller has created it in between.
    if try await overwrite(state, named: name, expires: expires) { return }
    // It has ended again. Without a new expiry, the value would have ended with the key.
    guard expires != nil else { return }
    // If another caller has created it once more, its value counts as the later one.
    _ = try await add(state, named: name, expires: expires)
  }

  /// The value; nil if there is none, or it has expired.
  /// - Throws: `PersistError.invalidConversion` if it has another type.
  public func get<Object: Codable & Sendable>(key: String, as: Object.Type) async throws -> Object?
  {
    try await sessions.find(named: name(of: key)).map { try Self.value(of: $0.contents) as Object }
  }

  /// The value, and the time until it expires.
  public func getWithTTL<Object: Codable & Sendable>(
    key: String, as: Object.Type
  ) async throws -> (object: Object, ttl: Duration?)? {
    try await withSession(named: name(of: key)) { session in
      // A peek doesn't count as use.
      if options.idleTimeoutMs != 0 { try await session.touch() }
      let (contents, lifetime) = try await session.peekWithLifetime()
      return (object: try Self.value(of: contents), ttl: lifetime)
    }
  }

  /// Removes the key, if it exists.
  public func remove(key: String) async throws {
    try await withSession(named: name(of: key)) { try await $0.close() }
  }

  /// A keyed hash: keys may be longer than names, and are often secrets that no backup should have.
  private func name(of key: String) async throws -> String {
    let hash: Principal = try await sessions.principal("\(namespace.utf8.count) \(namespace)\(key)")
    return "persist \(hash.high) \(hash.low)"
  }

  private func options(_ expires: Duration?) -> SessionOptions {
    var options: SessionOptions = options
    options.lifetimeMs = expires.map { UInt64(min(max($0 / .milliseconds(1), 1), 1e15)) } ?? 0
    return options
  }

  /// Returns false if the key exists.
  private func add(_ state: [UInt8], named name: String, expires: Duration?) async throws -> Bool {
    do {
      _ = try await sessions.create(state: state, name: name, options: options(expires))
      return true
    } catch let failure as SessionFailure where failure.code == .exists {
      return false
    }
  }

  /// Returns false if the key doesn't exist, or ends meanwhile.
  private func overwrite(
    _ state: [UInt8], named name: String, expires: Duration?
  ) async throws -> Bool {
    let written: Void? = try await withSession(named: name) { session in
      if let expires { return try await Self.replace(state, of: session, expires: expires) }
      try await session.put(state)
    }
    return written != nil
  }

  /// Nil if the key doesn't exist, or ends meanwhile.
  private func withSession<Value>(
    named name: String, _ body: (Session) async throws -> Value
  ) async throws -> Value? {
    let session: Session = try await sessions.session(named: name)
    do {
      return try await body(session)
    } catch let failure as SessionFailure where failure.isEnd {
      return nil
    }
  }

  /// The expiry comes first, so that a failure never leaves the new value with the old one. If
  /// other callers come in between, the one whose value stays sets its expiry again.
  private static func replace(_ state: [UInt8], of session: Session, expires: Duration) async throws
  {
    do {
      try await session.put(state, expected: session.setLifetime(expires))
    } catch let failure as SessionFailure where failure.code == .conflict {
      do {
        try await session.setLifetime(expires, expected: session.put(state))
      } catch let failure as SessionFailure where failure.code == .conflict || failure.isEnd {
        // A later call has replaced or removed the value.
      }
    }
  }

  private static func value<Object: Decodable>(of contents: Session.Contents) throws -> Object {
    do {
      return try JSONDecoder().decode(Object.self, from: Data(contents.state))
    } catch is DecodingError {
      throw PersistError.invalidConversion
    }
  }
}

extension SessionFailure {
  fileprivate var isEnd: Bool { code == .closed || code == .unknown }
}
