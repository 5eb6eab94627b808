/// The schema of all arguments of a tool or a prompt, and what reads them.
struct ArgumentsReader<Arguments: Sendable>: Sendable {
  let schema: JSON
  let read: @Sendable (JSONText) throws(ArgumentError) -> Arguments
  /// The same for a request's arguments, by what its scan has noted; nil if that is of no use.
  var readScanned: (@Sendable (Request) throws(ArgumentError) -> Arguments)?
}

extension ArgumentsReader where Arguments: ToolArguments {
  init(declared type: Arguments.Type) {
    let signature = Signature(type)
    self.init(schema: objectSchema(SchemaDefinitions.collect { type.schema }, of: type)) {
      given throws(ArgumentError) in try signature.read(given)
    }
    readScanned = { request throws(ArgumentError) in
      try signature.read(request.arguments, request.argumentMembers)
    }
  }
}

extension ArgumentsReader where Arguments: Decodable {
  init() {
    func declared<Declared: ToolArguments>(_ type: Declared.Type) -> Self? {
      ArgumentsReader<Declared>(declared: type) as? Self
    }
    if let type = Arguments.self as? any ToolArguments.Type, let reader = declared(type) {
      self = reader
    } else {
      self = Self(schema: objectSchema(.schema(of: Arguments.self), of: Arguments.self)) {
        given throws(ArgumentError) in try given.decodeArguments()
      }
    }
  }
}

extension ArgumentsReader where Arguments == JSONText {
  init(_ schema: JSON, check: @escaping @Sendable (JSONText) throws(ArgumentError) -> Void) {
    self.init(schema: schema) { given throws(ArgumentError) in
      try check(given)
      return given
    }
  }
}

/// The protocol demands `"type": "object"`, and clients refuse the whole list without it.
private func objectSchema(_ schema: JSON, of type: Any.Type) -> JSON {
  guard let kind = schema["type"]?.text else { return schema.setting([("type", "object")]) }
  if kind == #""object""# { return schema }
  // Its own schema is for where it is an argument of another type.
  func declared(_ type: (some ToolArguments).Type) -> JSON { Signature(type).arguments.schema }
  if let type = type as? any ToolArguments.Type {
    return SchemaDefinitions.collect { declared(type) }
  }
  fatalError("arguments are a JSON object, but \(type) is a \(kind): put it into a struct")
}
