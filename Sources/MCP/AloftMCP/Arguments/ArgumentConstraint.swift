/// A rule for an argument, which clients see in the schema and each call is checked against.
///
/// ```swift
/// @ToolArgument("How many orders at most", .range(1...100)) var limit = 20
/// ```
public struct ArgumentConstraint: Sendable {
  let keywords: [(name: String, value: JSON)]

  /// Any keyword of JSON Schema, as `title`, `format` or `multipleOf`.
  public static func keyword(_ name: String, _ value: JSON) -> Self {
    Self(keywords: [(name, value)])
  }

  /// A number that is at least this one.
  public static func minimum(_ bound: some Numeric & Encodable) -> Self {
    keyword("minimum", Shape.json(of: bound) ?? .null)
  }

  /// A number that is at most this one.
  public static func maximum(_ bound: some Numeric & Encodable) -> Self {
    keyword("maximum", Shape.json(of: bound) ?? .null)
  }

  /// A number within a range.
  public static func range(_ range: ClosedRange<some Numeric & Encodable>) -> Self {
    Self(keywords: minimum(range.lowerBound).keywords + maximum(range.upperBound).keywords)
  }

  /// A string of so many Unicode scalars, as `1...80` or `1...`.
  public static func length(_ range: some RangeExpression<Int>) -> Self { size(range, "Length") }

  /// A list of so many elements.
  public static func count(_ range: some RangeExpression<Int>) -> Self { size(range, "Items") }

  /// A string that contains a match of a regular expression: anchor it with `^` and `$`. An invalid
  /// expression traps when the tool is added.
  public static func pattern(_ expression: String) -> Self { keyword("pattern", expression.json) }

  private static func size(_ given: some RangeExpression<Int>, _ suffix: String) -> Self {
    let closed: ClosedRange<Int>? = given as? ClosedRange<Int>
    let range: Range<Int> =
      closed?.upperBound == .max
      ? (closed?.lowerBound ?? 0)..<Int.max : given.relative(to: 0..<Int.max)
    var keywords: [(name: String, value: JSON)] = []
    if range.lowerBound > 0 { keywords.append(("min" + suffix, .integer(range.lowerBound))) }
    if range.upperBound < .max { keywords.append(("max" + suffix, .integer(range.upperBound - 1))) }
    return Self(keywords: keywords)
  }
}
