import Foundation

/// What an axis measures, and how its values lie on it.
package struct ChartAxis: Sendable {
  package enum Unit: Sendable {
    case seconds, perSecond, bytes, percent
    /// So many of something.
    case count(String)
    /// The number of something: `node 3`.
    case number(String)
  }

  package enum Scale: Sendable {
    case linear, logarithmic
    /// 90, 99 and 99.9 % at equal distances.
    case nines
  }

  package var unit: Unit
  var scale: Scale

  package init(_ unit: Unit, _ scale: Scale = .linear) {
    self.unit = unit
    self.scale = scale
  }

  /// A value with its unit.
  package func text(_ value: Double) -> String {
    switch unit {
    case .seconds: Self.scaled(value, Self.small) + "s"
    case .perSecond: Self.scaled(value) + "/s"
    case .bytes: Self.scaled(value) + "B"
    case .percent: String(format: "%.6g %%", value)
    case .count: Self.scaled(value).trimmingCharacters(in: .whitespaces)
    case .number(let name): "\(name) \(Int(value))"
    }
  }

  /// What stands above the axis, where its numbers are bare.
  package var name: String? {
    if case .count(let name) = unit { name } else { nil }
  }

  // Seconds have no thousands, and all else no thousandths.
  private static let small = [(1.0, ""), (1e-3, "m"), (1e-6, "u"), (1e-9, "n")]
  private static let large = [(1e9, "G"), (1e6, "M"), (1e3, "K"), (1.0, "")]

  /// `20 M`, and a space where there is no prefix.
  private static func scaled(_ value: Double, _ prefixes: [(Double, String)] = large) -> String {
    let (size, prefix) = prefixes.first { abs(value) >= $0.0 * 0.9995 } ?? (1, "")
    return String(format: "%.6g ", value / size) + prefix
  }
}

/// An axis with its ends: where a value lies, and which are written there.
package struct ChartScale {
  let axis: ChartAxis
  package let ticks: [Double]
  private let low: Double
  private let high: Double

  /// `isTight`: it ends where the values do, and not at the next round one.
  package init(_ axis: ChartAxis, _ values: [Double], ticksMax: Int, isTight: Bool) {
    self.axis = axis
    let values = values.filter(\.isFinite)
    let (least, greatest) = (values.min() ?? 0, values.max() ?? 0)
    switch axis.scale {
    case .linear:
      let bottom = isTight ? least : min(0, least)
      var step = Self.step((greatest - bottom) / Double(ticksMax))
      if case .number = axis.unit { step = max(1, step) }
      let top = isTight ? greatest : max(1, (greatest / step).rounded(.up)) * step
      // Sums of fractions may miss a round number by a hair; and 0 is to have no sign.
      let (first, last) = ((bottom / step - 1e-9).rounded(.up), (top / step + 1e-9).rounded(.down))
      ticks = stride(from: first, through: last, by: 1).map { $0 * step + 0 }
      (low, high) = (bottom, max(top, bottom + step * 1e-3))
    case .logarithmic:
      let round = Self.round(from: max(least, 1e-9), to: max(greatest, 1e-9))
      let decades = round.filter { abs(log10($0) - log10($0).rounded()) < 1e-9 }
      ticks = decades.count > 2 ? decades : round
      (low, high) = (log10(round[0]), log10(round.last!))
    case .nines:
      // As many as have room beside each other.
      let hasAll = greatest >= 99.999 - 1e-9
      ticks = [50, 90, 99, 99.9, hasAll ? 99.999 : 99.99].filter { $0 <= greatest + 1e-9 }
      (low, high) = (0, max(1, Self.nines(greatest)))
    }
  }

  /// 0 at the axis' beginning, 1 at its end.
  package func place(_ value: Double) -> Double {
    let place =
      switch axis.scale {
      case .linear: value
      case .logarithmic: log10(value)
      case .nines: Self.nines(value)
      }
    return (place - low) / (high - low)
  }

  private static func nines(_ percent: Double) -> Double { -log10(1 - percent / 100) }

  /// The next of 1, 2, 5, 10, 20 ... above.
  private static func step(_ least: Double) -> Double {
    guard least > 0 else { return 1 }
    let decade = pow(10, log10(least).rounded(.down))
    return [1, 2, 5, 10].map { $0 * decade }.first { $0 >= least * 0.999 }!
  }

  /// All of 1, 2, 5, 10, 20 ... from the last one below to the first one above.
  private static func round(from least: Double, to greatest: Double) -> [Double] {
    let decades = Int(log10(least).rounded(.down))...Int(log10(greatest).rounded(.up))
    let all = decades.flatMap { decade in [1, 2, 5].map { $0 * pow(10, Double(decade)) } }
    let first = all.lastIndex { $0 <= least * 1.001 } ?? 0
    let last = all.firstIndex { $0 >= greatest * 0.999 } ?? all.count - 1
    return Array(all[first...max(last, first + 1)])
  }
}
