/// One argument of a tool: a property of a ``ToolArguments`` type, with a sentence for the model.
///
/// ```swift
/// struct Search: ToolArguments {
///   @ToolArgument("The customer's name") var customer: String
///   @ToolArgument("How many orders at most") var limit = 20
///   @ToolArgument("Only orders since this day, as 2026-12-31") var since: String?
/// }
/// ```
@propertyWrapper
public struct Argument<Value: ArgumentValue>: Decodable, Sendable {
  @usableFromInline enum Content: Sendable {
    case declared(about: String, fallback: Value?)
    case given(Value)
  }

  // Tools' modules compile what follows for the types that they use: each call makes all arguments
  // as they are declared, and then as they are given.
  @usableFromInline let content: Content

  /// An argument that each call must have.
  @inlinable public init(_ about: String) { content = .declared(about: about, fallback: nil) }

  /// An argument that has a value when a call leaves it out.
  @inlinable public init(wrappedValue: Value, _ about: String) {
    content = .declared(about: about, fallback: wrappedValue)
  }

  /// An argument that is nil when a call leaves it out.
  @inlinable public init(_ about: String) where Value: ExpressibleByNilLiteral {
    content = .declared(about: about, fallback: .some(nil))
  }

  private init(given: Value) { content = .given(given) }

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
  private static func read(_ decoder: any Decoder) throws -> Argument {
    guard let call = ArgumentDecoder.of(decoder) else {
      throw ArgumentError("can be read from the call of a tool alone")
    }
    guard let declaration = call.declaration as? Declaration<Value> else {
      throw ArgumentError("is declared as another type")
    }
    return Argument(given: try declaration.read(call.value))
  }

  /// The value of a call, or the one that stands for none.
  @inlinable public var wrappedValue: Value {
    switch content {
    case .given(let value): return value
    case .declared(_, let fallback?): return fallback
    case .declared: fatalError("an argument has a value during the call of its tool alone")
    }
  }
}

/// ``Argument`` under a name that ArgumentParser doesn't have, too.
public typealias ToolArgument = Argument

/// What is said of an argument, of whatever type.
protocol DeclaredArgument: AnyObject, Sendable {
  var about: String { get }
  var isRequired: Bool { get }
  var schema: JSON { get }
  /// Throws if the value of a call doesn't fit; nil: it was left out.
  func check(_ value: JSONText?) throws(ArgumentError)
}

/// What a property says of an argument.
final class Declaration<Value: ArgumentValue>: DeclaredArgument {
  let about: String
  /// What stands for an argument that was left out; nil if none may be.
  private let fallback: Value?

  init(about: String, fallback: Value?) {
    self.about = about
    self.fallback = fallback
  }

  var isRequired: Bool { fallback == nil }

  var schema: JSON { Value.schema.adding([(name: "description", value: .string(about))]) }

  func check(_ value: JSONText?) throws(ArgumentError) { _ = try read(value) }

  /// The value of a call; nil: it was left out.
  @inline(__always)
  func read(_ value: JSONText?) throws(ArgumentError) -> Value {
    if let value {
      do { return try Value(argument: value) } catch {
        // Many callers write null for what they leave out.
        guard value.kind == .null, fallback != nil else { throw error }
      }
    }
    guard let fallback else { throw ArgumentError("is missing") }
    return fallback
  }
}

extension Argument: ArgumentProperty {
  var declaration: (any DeclaredArgument)? {
    guard case .declared(let about, let fallback) = content else { return nil }
    return Declaration(about: about, fallback: fallback)
  }
}

/// A property that is an argument.
protocol ArgumentProperty {
  var declaration: (any DeclaredArgument)? { get }
}
