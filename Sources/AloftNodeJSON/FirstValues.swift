internal import AloftJSON
internal import AloftNode

/// The first values that the releases of a program have had for one kind. An entity with its first
/// value isn't stored, so another first value would change it. They are a named session's state.
private struct FirstValues: Codable {
  /// Their JSON by version. One version has several if its releases encode that value differently.
  var byVersion: [Int: [String]] = [:]

  /// Returns false if it has that value already.
  /// - Parameter first: nil if it varies.
  mutating func add<Value: TypedEntity>(_ first: [UInt8]?, of type: Value.Type) throws -> Bool {
    let known: [String] = byVersion[Value.version] ?? []
    let text: String? = first.map { String(decoding: $0, as: UTF8.self) }
    if text.map(known.contains) ?? known.isEmpty { return false }
    for former in known {
      let same = try? JSONCoding.bytes(JSONCoding.value(type, Array(former.utf8)))
      if let same, same == first { continue }
      throw SessionFailure(
        .invalid,
        "the first value of the \(Value.kind) was \(former.prefix(200)), and now "
          + (text.map { "is \($0.prefix(200))" } ?? "varies")
          + ". Each entity that isn't stored would change with it. Restore it, or accept that by "
          + "raising the type's version to \(Value.version + 1)")
    }
    byVersion[Value.version] = known + [text].compactMap(\.self)
    return true
  }
}

extension Node {
  /// Returns the JSON of a new entity, or nil if that varies, once the cluster has it.
  /// - Throws: `SessionFailure` with `invalid` if the cluster has another one for this version.
  func agreeOnFirstValue<Value: TypedEntity>(of type: Value.Type) async throws -> [UInt8]? {
    let first: [UInt8]? = Value.hasVaryingFirstValue ? nil : try JSONCoding.bytes(Value())
    guard try first == nil || first == JSONCoding.bytes(Value()) else {
      throw SessionFailure(
        .invalid,
        "init() of the \(Value.kind) gives another value each time: make it constant, or set "
          + "hasVaryingFirstValue, with which each entity is stored")
    }
    while true {
      do {
        try await record(first, of: type)
        return first
      } catch let failure as SessionFailure {
        switch failure.code {
        // A cluster without room must still get the handlers that can make some.
        case .limit, .weaker: return first
        case .busy, .conflict, .notAccepting, .uncertain, .closed, .unknown:
          guard await status() != nil else { throw failure }
          try await Task.sleep(for: .milliseconds(100))
        default: throw failure
        }
      }
    }
  }

  private func record<Value: TypedEntity>(_ first: [UInt8]?, of type: Value.Type) async throws {
    let (session, contents, _) = try await sessions.findOrCreate(
      named: "aloft/first-values/\(Value.kind)",
      options: SessionOptions(durability: .durable, stateMax: 1 << 20))
    var values: FirstValues = contents.state.isEmpty ? FirstValues() : try contents.decoded()
    guard try values.add(first, of: type) else { return }
    try await session.update(else: FirstValues()) { try $0.add(first, of: type) }
  }
}
