import Repository
import Testing

/// Unsigned times are subtracted with `saturatingMinus`, because their order is seldom certain.
struct ClockTests {
  /// Fresh readings of unsigned clocks, in any module.
  private static let readings: [String] = [
    "now()", "monotonicNow()", "wallNow()", "turnTime", "TimeOfDay.milliseconds",
  ]
  /// The names of a reading that is passed on.
  private static let variables: [String] = ["now", "nowMs", "nowNs"]
  /// The modules where those are unsigned, and come from more than one reading.
  private static let modules: Set<Substring> = [
    "AloftClientCore", "AloftCluster", "AloftLinks", "AloftLog", "AloftMembership", "AloftPool",
    "AloftSession", "AloftSupervision",
  ]
  /// Offsets between two clocks and 32-bit ticks, which wrap around on purpose; instants, whose
  /// differences have a sign; and SQL.
  private static let exempt: [String] = [
    "milliseconds &- ", "truncatingIfNeeded: now) &- ", "ContinuousClock.now - ", " .now - ",
    "now() - interval",
  ]

  static func subtractions(_ file: TextFile) -> [Offence] {
    let module: Substring = file.path.split(separator: "/")[2]
    let times: [String] = modules.contains(module) ? readings + variables : readings
    return file.lines.indices.compactMap { (index: Int) -> Offence? in
      guard file.lines[index].has("- ") else { return nil }
      let line: String = file.lines[index].trimmed
      guard !line.hasPrefix("//"), !exempt.contains(where: line.contains) else { return nil }
      let time: String? = operands(line).lazy.compactMap { (operand: Substring) in
        times.first { operand == $0 || operand.hasSuffix(".\($0)") }
      }.first
      return time.map { file.offence(line: index, "a difference with \($0): use saturatingMinus") }
    }
  }

  /// The words on both sides of each minus, without the brackets around them.
  private static func operands(_ line: String) -> [Substring] {
    let words: [Substring] = line.split(separator: " ")
    let signs: [Int] = words.indices.filter { words[$0] == "-" || words[$0] == "&-" }
    return signs.flatMap { [$0 - 1, $0 + 1] }.filter(words.indices.contains).map { (at: Int) in
      var word: Substring = words[at]
      while let last: Character = word.last, ",)".contains(last), !word.hasSuffix("()") {
        word.removeLast()
      }
      let call: Int = word.hasSuffix("()") ? 2 : 0
      return word.dropLast(call).lastIndex(of: "(").map { word[$0...].dropFirst() } ?? word
    }
  }

  @Test("No reading of an unsigned clock is an operand of a plain subtraction")
  func differences() throws {
    let files: [TextFile] = try Checkout.current.files([".swift"], in: ["Sources"])
    let offences: [Offence] = files.flatMap(Self.subtractions)
    #expect(offences.isEmpty, "\(offences.list)")
  }

  @Test(
    "The check sees each form of such a subtraction, and nothing else",
    arguments: [
      ("AloftCluster", "end > Node.now() ? end - Node.now() : 0", 1),
      ("AloftEngine", "let age = UInt32((loop.driver.now() &- since) / 1_000)", 1),
      ("NodeCommands", "(TimeOfDay.milliseconds - min(time, TimeOfDay.milliseconds))", 1),
      ("AloftSession", "lifeEnd.map { max($0 - nowMs, 1) }", 1),
      ("AloftPool", "record(now &- since)", 1),
      ("AloftPool", "record(now.saturatingMinus(since) + known - 1)", 0),
      ("AloftMCP", "let age: Duration = ContinuousClock.now - began", 0),
    ])
  func seeded(module: String, line: String, count: Int) {
    #expect(Self.subtractions(TextFile("Sources/A/\(module)/A.swift", line)).count == count)
  }
}
