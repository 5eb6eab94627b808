extension JSONText {
  /// Reads a JSON text.
  /// - Throws: an error that says at which byte it stops being JSON.
  public init(parsing text: String) throws { self = try JSONScanner.checkMessage(Array(text.utf8)) }

  /// Reads the value as a `Decodable` type, with dates in ISO 8601 and `Data` in base64.
  /// - Throws: an error that says which part doesn't fit, and what it must be.
  public func decode<Value: Decodable>(
    _: Value.Type = Value.self
  ) throws(ArgumentError) -> Value { try decode(noting: nil) }

  /// The same for arguments, which must have no member that the type doesn't know.
  func decodeArguments<Value: Decodable>() throws(ArgumentError) -> Value {
    let uses = MemberUses()
    let value: Value = try decode(noting: uses)
    try uses.check()
    return value
  }

  private func decode<Value: Decodable>(noting uses: MemberUses?) throws(ArgumentError) -> Value {
    if let type = Value.self as? any ToolArguments.Type,
      let value = try type.init(argument: self) as? Value
    {
      return value
    }
    return try ToolDecoding(bytes: bytes, uses: uses).decodeByConformance(range)
  }
}

/// Throws `DecodingError`s, which initializers may catch to try another form.
private struct ToolDecoding: JSONDecodingRules {
  let bytes: [UInt8]
  /// Nil where unknown members don't matter.
  let uses: MemberUses?

  func decodeByConformance<Value: Decodable>(_ range: Range<Int>) throws(ArgumentError) -> Value {
    do {
      let tree = try JSONTree(parsing: bytes, in: range, depthMax: .max)
      return try build(JSONDecoding(tree, rules: self).root)
    } catch let error as DecodingError {
      throw ArgumentError(describing: error)
    } catch let error as ArgumentError {
      throw error
    } catch {
      throw ArgumentError("is invalid: \(errorText(error))")
    }
  }

  func decode<Value: Decodable>(_: Value.Type, from decoder: TreeDecoder) throws -> Value {
    guard let type = Value.self as? any ArgumentValue.Type else { return try build(decoder) }
    let text: JSONText = text(at: decoder)
    let value: Any
    do { value = try type.init(argument: text) } catch { throw mismatch(type, error, decoder) }
    if text.kind == .object { uses?.note(text, at: decoder.codingPath, isWhole: true) }
    return try expect("\(type)", value, decoder)
  }

  func mismatch(_ type: Any.Type, expected: String, at decoder: TreeDecoder) -> DecodingError {
    mismatch(type, ArgumentError(expected: expected, got: text(at: decoder)), decoder)
  }

  func open(_ object: TreeDecoder, keys: any CodingKey.Type) throws -> ((String) -> Void)? {
    var names: Set<String> = []
    for name in object.names where !names.insert(name).inserted {
      throw mismatch(keys, ArgumentError("has '\(name.prefix(60))' twice"), object)
    }
    guard let use = uses?.note(text(at: object), at: object.codingPath, keys: keys) else {
      return nil
    }
    return { use.asked.insert($0) }
  }

  private func text(at decoder: TreeDecoder) -> JSONText {
    JSONText(bytes: bytes, range: decoder.range)
  }

  private func mismatch(
    _ type: Any.Type, _ reason: ArgumentError, _ decoder: TreeDecoder
  ) -> DecodingError {
    .typeMismatch(
      type,
      .init(codingPath: decoder.codingPath, debugDescription: "\(reason)", underlyingError: reason))
  }

  private func expect<Value>(
    _ expected: @autoclosure () -> String, _ read: Any?, _ decoder: TreeDecoder
  ) throws -> Value {
    if let read, let value = read as? Value { return value }
    throw mismatch(Value.self, expected: expected(), at: decoder)
  }

  private func build<Value: Decodable>(_ decoder: TreeDecoder) throws -> Value {
    let text: JSONText = text(at: decoder)
    if let coding = FoundationBridge.coding(of: Value.self) {
      return try expect(coding.expected, coding.read(text), decoder)
    }
    if let type = Value.self as? any FixedWidthInteger.Type { return try integer(type, decoder) }
    if Value.self == Float.self {
      let number: Float? = Float(text.text).flatMap { $0.isFinite ? $0 : nil }
      return try expect("a 32-bit number", number, decoder)
    }
    let earlier: Int = uses?.count ?? 0
    // A type without properties asks for no container.
    if text.kind == .object { uses?.note(text, at: decoder.codingPath) }
    do { return try Value(from: decoder) } catch {
      uses?.forget(since: earlier)
      guard let choices = Shape.choices(of: Value.self) else { throw error }
      return try expect("one of \(choices.map(\.text).joined(separator: ", "))", nil, decoder)
    }
  }

  private func integer<Integer: FixedWidthInteger, Value>(
    _: Integer.Type, _ decoder: TreeDecoder
  ) throws -> Value {
    let text: JSONText = text(at: decoder)
    let value: Integer? = Integer(text.text) ?? text.integer.flatMap { Integer(exactly: $0) }
    return try expect("a whole number from \(Integer.min) to \(Integer.max)", value, decoder)
  }
}

extension ArgumentError {
  init(describing error: DecodingError) {
    switch error {
    case .keyNotFound(let key, let context): self.init("is missing", at: context.codingPath + [key])
    case .typeMismatch(_, let context), .valueNotFound(_, let context), .dataCorrupted(let context):
      let lead: String = context.underlyingError is ArgumentError ? "" : "is invalid: "
      self.init(lead + context.debugDescription.prefix(2_000), at: context.codingPath)
    @unknown default: self.init("\(error)")
    }
  }

  /// "'lines[0].price' is missing".
  init(_ reason: String, at path: [any CodingKey]) {
    let place: String = PathKey.place(path)
    self.init(place.isEmpty ? reason : "'\(place)' \(reason)")
  }
}
