/// A figure's name, value and unit, before it's known whose it is.
package typealias Line = (name: String, value: Double, unit: String)

extension [Line] {
  /// NaN if it wasn't measured.
  package subscript(figure name: String) -> Double { first { $0.name == name }?.value ?? .nan }
}
