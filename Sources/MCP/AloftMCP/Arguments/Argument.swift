/// One argument of a tool: a property of a ``ToolArguments`` type, with a sentence for the model.
///
/// ```swift
/// struct Search: ToolArguments {
///   @ToolArgument("The customer's name") var customer: String
///   @ToolArgument("How many orders at most") var limit = 20
///   @ToolArgument("Only orders since this day, as 2026-12-31") var since: String?
/// }
/// ```
/// Its type is an ``ArgumentValue`` or `Decodable`.
@propertyWrapper
public struct ToolArgument<Value: Sendable>: Decodable, Sendable {
  @usableFromInline enum Content: Sendable {
    case declared(about: String, fallback: Value?, ArgumentRules<Value>)
    case given(Value)
    /// See `KeyProbe`.
    case probed(key: String)
  }

  // Tools' modules compile what follows for the types that they use: each call makes all arguments
  // as they are declared, and then as they are given.
  @usableFromInline let content: Content

  /// An argument that each call must have.
  @inlinable public init(_ about: String) where Value: ArgumentValue {
    content = .declared(about: about, fallback: nil, ArgumentRules([]))
  }

  /// An argument that has a value when a call leaves it out.
  @inlinable public init(wrappedValue: Value, _ about: String) where Value: ArgumentValue {
    content = .declared(about: about, fallback: wrappedValue, ArgumentRules([]))
  }

  /// An argument that is nil when a call leaves it out.
  @inlinable public init(_ about: String) where Value: ArgumentValue & ExpressibleByNilLiteral {
    content = .declared(about: about, fallback: .some(nil), ArgumentRules([]))
  }

  @inlinable init(content: Content) { self.content = content }

  // The usual types have code of their own, because looking a type up at run time takes longer than
  // reading a value.
  /// Arguments come from a tool's call alone.
  @specialized(where Value == String)
  @specialized(where Value == Int)
  @specialized(where Value == Double)
  @specialized(where Value == Bool)
  @specialized(where Value == [String])
  public init(from decoder: any Decoder) throws { self = try Self.read(decoder) }

  @inline(never)
  private static func read(_ decoder: any Decoder) throws -> ToolArgument {
    guard let call = ArgumentDecoder.of(decoder) else {
      if let probe = decoder as? KeyProbe { return ToolArgument(content: .probed(key: probe.key)) }
      throw ArgumentError("can be read from the call of a tool alone")
    }
    guard var declaration = call.declaration as? Declaration<Value> else {
      throw ArgumentError("is declared as another type")
    }
    if call.value?.kind == .null, let fresh = unsafe call.freshProperty(Self.self),
      case .declared(let about, let fallback, let rules) = unsafe fresh.pointee.content
    {
      declaration = Declaration(about: about, fallback: fallback, rules, like: declaration)
    }
    do { return ToolArgument(content: .given(try declaration.read(call.value))) } catch {
      call.note(error)
      throw error
    }
  }

  /// The value of a call, or the one that stands for none.
  @inlinable public var wrappedValue: Value {
    switch content {
    case .given(let value): return value
    case .declared(_, let fallback?, _): return fallback
    case .declared, .probed: return sample
    }
  }

  /// For an `init(from:)` that looks at its values while a schema is made.
  @usableFromInline var sample: Value {
    guard probedKey != nil || SchemaDefinitions.isActive,
      let sample = Shape.of(Value.self).sample ?? enumerationCases(of: Value.self)?.first,
      let value = sample as? Value
    else { fatalError("an argument has a value during the call of its tool alone") }
    return value
  }
}

/// What is said of an argument, of whatever type.
protocol DeclaredArgument: AnyObject, Sendable {
  var about: String { get }
  var isRequired: Bool { get }
  var schema: JSON { get }
  /// Whether its default has to be evaluated for each call.
  var mayVary: Bool { get }
  /// Nil if a value has to be checked, too.
  var direct: DirectReader? { get }
  /// Throws if the value of a call doesn't fit; nil: it was left out.
  func check(_ value: JSONText?) throws(ArgumentError)
}

/// What a property says of an argument.
final class Declaration<Value: Sendable>: DeclaredArgument {
  let about: String
  /// What stands for an argument that was left out; nil if none may be.
  private let fallback: Value?
  private let rules: ArgumentRules<Value>
  private let reading: ArgumentReading<Value>
  /// Of its constraints.
  private let validator: SchemaValidator?

  /// - Parameter earlier: of the same property, whose patterns needn't be compiled again.
  init(about: String, fallback: Value?, _ rules: ArgumentRules<Value>, like earlier: Declaration?) {
    self.about = about
    self.fallback = fallback
    self.rules = rules
    reading = earlier?.reading ?? rules.reading
    if earlier != nil || rules.constraints.isEmpty {
      validator = earlier?.validator
    } else {
      let keywords: JSON = JSON.object([]).setting(rules.constraints.flatMap(\.keywords))
      do { validator = try SchemaValidator(keywords) } catch {
        fatalError("the argument \"\(about)\": \(error)")
      }
    }
  }

  convenience init(about: String, fallback: Value?) where Value: ArgumentValue {
    self.init(about: about, fallback: fallback, ArgumentRules([]), like: nil)
  }

  var isRequired: Bool { fallback == nil }

  var direct: DirectReader? {
    guard validator == nil, let read = unsafe rules.direct else { return nil }
    return unsafe DirectReader(ToolArgument<Value>.self, read)
  }

  private var hasDefault: Bool { fallback.map { ($0 as? any AnyOptional)?.isNil != true } ?? false }
  var mayVary: Bool { reading.mayVary && hasDefault }

  var schema: JSON {
    let own: JSON = reading.schema()
    var more: [(name: String, value: JSON)] = [(name: "description", value: .string(about))]
    // A time or an id is mostly made for the call.
    let isVolatile: Bool = [#""format":"date-time""#, #""format":"uuid""#].contains {
      own.text.firstRange(of: $0) != nil
    }
    // A type may be encoded in another form than it is read in.
    if hasDefault, !isVolatile, let fallback, let json = Shape.json(of: fallback),
      let text = try? JSONScanner.check(json.bytes), (try? reading.read(text)) != nil
    {
      more.append((name: "default", value: json))
    }
    return own.setting(more + rules.constraints.flatMap(\.keywords))
  }

  func check(_ value: JSONText?) throws(ArgumentError) { _ = try read(value) }

  /// The value of a call; nil: it was left out.
  @inline(__always)
  func read(_ value: JSONText?) throws(ArgumentError) -> Value {
    if let value {
      do {
        let read: Value = try reading.read(value)
        try validator?.check(value)
        return read
      } catch {
        // Many callers write null for what they leave out.
        guard value.kind == .null, fallback != nil else { throw error }
      }
    }
    guard let fallback else { throw ArgumentError("is missing") }
    return fallback
  }
}

extension ToolArgument: ArgumentProperty {
  func declaration(like earlier: (any DeclaredArgument)?) -> (any DeclaredArgument)? {
    guard case .declared(let about, let fallback, let rules) = content else { return nil }
    return Declaration(
      about: about, fallback: fallback, rules, like: earlier as? Declaration<Value>)
  }

  var probedKey: String? { if case .probed(let key) = content { key } else { nil } }
}

/// A property that is an argument.
protocol ArgumentProperty {
  func declaration(like earlier: (any DeclaredArgument)?) -> (any DeclaredArgument)?
  var probedKey: String? { get }
}
