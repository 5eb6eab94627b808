import ArgumentParser

/// A time as users write it: `500ms`, `30s`, `15m`, `1h`.
struct Time: CustomStringConvertible {
  let description: String
  let duration: Duration

  private static let units: [(name: String, milliseconds: Int)] = [
    ("ms", 1), ("s", 1_000), ("m", 60_000), ("h", 3_600_000),
  ]

  init(_ text: String) throws {
    guard let unit = Self.units.first(where: { text.hasSuffix($0.name) }),
      let number = Int(text.dropLast(unit.name.count)), 1...1_000_000 ~= number
    else {
      throw ValidationError("a time is expected, such as 500ms, 30s, 15m or 1h, not '\(text)'")
    }
    self.init(number, unit)
  }

  private init(_ number: Int, _ unit: (name: String, milliseconds: Int)) {
    description = "\(number)\(unit.name)"
    duration = .milliseconds(number * unit.milliseconds)
  }

  static func seconds(_ number: Int) -> Time { Time(number, units[1]) }
  static func minutes(_ number: Int) -> Time { Time(number, units[2]) }
  static func hours(_ number: Int) -> Time { Time(number, units[3]) }
}
