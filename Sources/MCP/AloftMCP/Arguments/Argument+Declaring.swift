/// How an argument is read, and what it has to meet.
@usableFromInline
@safe struct ArgumentRules<Value: Sendable>: Sendable {
  // No closure that captures anything: each call declares its arguments anew, which must not
  // allocate.
  @usableFromInline let constraints: [ArgumentConstraint]
  @usableFromInline let reader: any ArgumentReader.Type
  @usableFromInline let direct: DirectReader.Read?

  @inlinable
  init(_ constraints: [ArgumentConstraint]) where Value: ArgumentValue {
    self.constraints = constraints
    reader = ValueReader<Value>.self
    unsafe direct = { text, place throws(ArgumentError) in
      let argument = ToolArgument<Value>(content: .given(try Value(argument: text)))
      unsafe place.initializeMemory(as: ToolArgument<Value>.self, to: argument)
    }
  }

  init(decoding constraints: [ArgumentConstraint]) where Value: Decodable {
    self.constraints = constraints
    reader = DecodingReader<Value>.self
    unsafe direct = nil
  }

  var reading: ArgumentReading<Value> {
    guard let reading = reader.reading as? ArgumentReading<Value> else {
      preconditionFailure("\(reader) reads no \(Value.self)")
    }
    return reading
  }
}

/// The functions for an argument's type.
struct ArgumentReading<Value>: Sendable {
  let schema: @Sendable () -> JSON
  let read: @Sendable (JSONText) throws(ArgumentError) -> Value
  /// Whether a default may differ from call to call, as `Date()` and `UUID()` do.
  let mayVary: Bool
}

@usableFromInline
protocol ArgumentReader: SendableMetatype {
  /// An `ArgumentReading`.
  static var reading: Any { get }
}

@usableFromInline
enum ValueReader<Value: ArgumentValue>: ArgumentReader {
  @usableFromInline static var reading: Any {
    ArgumentReading<Value>(
      schema: { Value.schema }, read: { text throws(ArgumentError) in try Value(argument: text) },
      mayVary: false)
  }
}

private enum DecodingReader<Value: Decodable & Sendable>: ArgumentReader {
  static var reading: Any {
    ArgumentReading<Value>(
      schema: { (Value.self as? any AnyOptional.Type)?.wrappedSchema ?? .schema(of: Value.self) },
      read: { text throws(ArgumentError) in try text.decodeArguments() }, mayVary: true)
  }
}

extension ToolArgument where Value: ArgumentValue {
  /// An argument with constraints. It is required unless its type is optional.
  public init(_ about: String, _ first: ArgumentConstraint, _ more: ArgumentConstraint...) {
    content = .declared(about: about, fallback: Self.omitted, ArgumentRules([first] + more))
  }

  /// An argument with constraints and a default.
  public init(
    wrappedValue: Value, _ about: String, _ first: ArgumentConstraint,
    _ more: ArgumentConstraint...
  ) {
    content = .declared(about: about, fallback: wrappedValue, ArgumentRules([first] + more))
  }
}

extension ToolArgument where Value: Decodable {
  /// An argument of any `Decodable` type. It is required unless its type is optional.
  @_disfavoredOverload
  public init(_ about: String, _ constraints: ArgumentConstraint...) {
    content = .declared(about: about, fallback: Self.omitted, ArgumentRules(decoding: constraints))
  }

  /// An argument of any `Decodable` type with a default, which is evaluated for each call.
  @_disfavoredOverload
  public init(wrappedValue: Value, _ about: String, _ constraints: ArgumentConstraint...) {
    content = .declared(about: about, fallback: wrappedValue, ArgumentRules(decoding: constraints))
  }
}

extension ToolArgument {
  /// A value for the memberwise initializer, as in tests: `Search(customer: .value("Ada"))`.
  public static func value(_ value: Value) -> ToolArgument { ToolArgument(content: .given(value)) }

  /// The `nil` of an optional type.
  private static var omitted: Value? {
    (Value.self as? any ExpressibleByNilLiteral.Type).flatMap { $0.init(nilLiteral: ()) as? Value }
  }
}
