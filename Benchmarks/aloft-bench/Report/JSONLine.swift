import AloftMCP

extension Figure {
  /// One line of the `--json` file, keys in the order of the docs. An infinite value and NaN are
  /// null, which no reader takes for a measurement.
  var jsonLine: String {
    let isWhole: Bool = value == value.rounded() && abs(value) < 1e15
    let line: JSON = [
      "system": .string(system), "scenario": .string(scenario), "config": .string(config),
      "figure": .string(figure), "value": isWhole ? .integer(Int(value)) : .number(value),
      "unit": .string(unit), "run": .integer(run),
    ]
    return line.text
  }
}
