internal import Synchronization

/// The types whose schemas are being made. One that contains itself goes into `$defs`.
final class SchemaDefinitions: Sendable {
  private struct State {
    var open: Set<ObjectIdentifier> = []
    /// Of the types that have been met within themselves.
    var names: [ObjectIdentifier: String] = [:]
    var schemas: [String: JSON] = [:]
  }

  /// `ArgumentValue.schema` has no parameter that could carry it.
  private static let current: TaskLocal<SchemaDefinitions?> = TaskLocal(wrappedValue: nil)
  private let state: Mutex<State> = Mutex(State())

  static var isActive: Bool { current.get() != nil }

  /// What `make` returns; the outermost call adds the definitions.
  static func collect(_ make: () -> JSON) -> JSON {
    guard current.get() == nil else { return make() }
    let definitions: SchemaDefinitions = SchemaDefinitions()
    let schema: JSON = current.withValue(definitions, operation: make)
    let all: [(name: String, value: JSON)] = definitions.state.withLock { state in
      state.schemas.sorted { $0.key < $1.key }.map { (name: $0.key, value: $0.value) }
    }
    return all.isEmpty ? schema : schema.adding([(name: "$defs", value: .object(all))])
  }

  /// What `make` returns, or a reference if that is running for the type already.
  static func schema(of type: Any.Type, _ make: () -> JSON) -> JSON {
    collect { current.get()?.schema(of: type, make) ?? .null }
  }

  private func schema(of type: Any.Type, _ make: () -> JSON) -> JSON {
    let id: ObjectIdentifier = ObjectIdentifier(type)
    let reference: String? = state.withLock { state in
      if state.open.insert(id).inserted { return nil }
      if let known = state.names[id] { return known }
      var name: String = "\(type)".filter { $0.isASCII && ($0.isLetter || $0.isNumber) }
      while name.isEmpty || state.names.values.contains(name) { name += "_" }
      state.names[id] = name
      return name
    }
    if let reference { return ["$ref": "#/$defs/\(reference)"] }
    let schema: JSON = make()
    state.withLock { state in
      state.open.remove(id)
      if let name = state.names[id] { state.schemas[name] = schema }
    }
    return schema
  }
}
