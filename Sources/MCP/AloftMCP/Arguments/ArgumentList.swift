/// Arguments by their names, of a type or as they were declared one by one.
package struct ArgumentList: Sendable {
  private(set) var all: [(name: String, argument: any DeclaredArgument)]
  /// Their names as they stand in most calls.
  private(set) var names: [[UInt8]]
  /// What reads each without a further look at its declaration, where that is possible.
  private(set) var direct: [DirectReader?]
  /// Where their type has each; nil if that is unknown.
  var layout: [PropertyLayout]?

  /// Unknown arguments that an error names. With all it would be many times as long as its call.
  private static let unknownMax = 10

  init(_ all: [(name: String, argument: any DeclaredArgument)]) {
    self.all = all
    names = all.map { JSON.spelling(of: $0.name) }
    direct = all.map(\.argument.direct)
  }

  package init() { self.init([]) }

  private mutating func add(_ name: String, _ argument: any DeclaredArgument) {
    all.append((name, argument))
    names.append(JSON.spelling(of: name))
    direct.append(argument.direct)
  }

  /// Declares one more. An optional one may be left out of a call.
  package mutating func add<Value: ArgumentValue>(
    _ name: String, _ about: String, as _: Value.Type, isOptional: Bool
  ) {
    if isOptional {
      add(name, Declaration<Value?>(about: about, fallback: .some(nil)))
    } else {
      add(name, Declaration<Value>(about: about, fallback: nil))
    }
  }

  /// Declares one more, which is one of these texts.
  package mutating func add(
    _ name: String, _ about: String, oneOf choices: [String], isOptional: Bool
  ) {
    add(name, ChosenArgument(about: about, isRequired: !isOptional, choices: choices))
  }

  /// What a caller has to send, as JSON Schema.
  package var schema: JSON {
    let required = all.filter(\.argument.isRequired).map { JSON.string($0.name) }
    return [
      "type": "object",
      "properties": .object(all.map { (name: $0.name, value: $0.argument.schema) }),
      "required": .array(required),
      "additionalProperties": false,
    ]
  }

  /// Throws if the arguments of a call don't fit. The error names all that is wrong, so that a
  /// model can mend it in one step.
  /// - Parameter known: faults that have been found. To look for them again would double the time
  ///   with each level of a recursive type.
  package func check(
    _ object: JSONText, known: [String: ArgumentError] = [:]
  ) throws(ArgumentError) {
    guard object.kind == .object else { throw ArgumentError(expected: "an object", got: object) }
    var given = object.members
    var faults: [String] = []
    for (name, argument) in all {
      let places = given.indices.filter { given[$0].name == name }
      if places.count > 1 { faults.append("'\(name)' is given \(places.count) times") }
      do throws(ArgumentError) {
        if let fault = known[name] { throw fault }
        try argument.check(places.first.map { given[$0].value })
      } catch {
        faults.append("'\(name)' \(error)" + (places.isEmpty ? ": \(argument.about)" : ""))
      }
      given.removeAll { $0.name == name }
    }
    if !given.isEmpty { faults += Self.faults(unknown: given.map(\.name), known: all.map(\.name)) }
    guard faults.isEmpty else { throw ArgumentError(faults.joined(separator: "; ")) }
  }

  /// What a model is told of arguments that a tool doesn't have.
  static func faults(unknown: [String], known: [String]) -> [String] {
    let names: String = known.map { "'\($0)'" }.joined(separator: ", ")
    let choice: String = names.isEmpty ? "there are no arguments" : "there are \(names)"
    let named: [String] = unknown.prefix(unknownMax).map { "'\($0)' is not known; \(choice)" }
    return unknown.count > unknownMax
      ? named + ["nor are \(unknown.count - unknownMax) more"] : named
  }
}

/// One of several texts that no type names.
private final class ChosenArgument: DeclaredArgument {
  let about: String
  let isRequired: Bool
  private let choices: [String]
  var mayVary: Bool { false }
  var direct: DirectReader? { nil }

  init(about: String, isRequired: Bool, choices: [String]) {
    self.about = about
    self.isRequired = isRequired
    self.choices = choices
  }

  var schema: JSON {
    [
      "type": "string", "enum": .array(choices.map(JSON.string)), "description": about.json,
    ]
  }

  func check(_ value: JSONText?) throws(ArgumentError) {
    if !isRequired, value == nil || value?.kind == .null { return }
    guard let value else { throw ArgumentError("is missing") }
    guard let text = value.string, choices.contains(text) else {
      throw ArgumentError(expected: "one of \(choices.joined(separator: ", "))", got: value)
    }
  }
}
