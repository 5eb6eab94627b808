import Aloft
import Glibc

/// The processor time of a typed entity's calls beside that of a handler of bytes, in alternating
/// rounds.
enum TypedTimes {
  private static let roundCount: Int = 7
  private static let callCount: Int = 10_000
  private static let rows: [(name: String, typed: EntityCase, plain: EntityCase)] = [
    ("a read at 49 KB", .typedRead, .bytesLarge),
    ("a save at 49 KB", .typedLarge, .bytesLarge),
    ("a save at 49 KB that changes its list", .typedLine, .bytesLarge),
    ("a save at 22 B", .typed, .bytes),
  ]

  static func report() async throws {
    var times: [EntityCase: [Double]] = [:]
    for round in 0..<roundCount {
      for one in EntityCase.allCases {
        times[one, default: []].append(try await microseconds(of: one, round: round))
      }
    }
    for row in rows {
      let (typed, plain) = (times[row.typed, default: []], times[row.plain, default: []])
      let ratios: [Double] = zip(typed, plain).map { $0 / $1 }.sorted()
      print(
        "\(row.name): \(median(typed)) us, beside \(median(plain)) for a save of bytes:",
        "\(median(ratios)) (\(short(ratios[1]))-\(short(ratios[roundCount - 2])))")
    }
  }

  private static func microseconds(of one: EntityCase, round: Int) async throws -> Double {
    let rig = try Rig("\(one.rawValue)-\(round)")
    let work: Work = try await one.prepare(rig)
    try await work(1_000)
    let start: clock_t = clock()
    try await work(callCount)
    let taken: clock_t = clock() - start
    await rig.runtime.shutdown(within: .zero)
    await rig.peer.shutdown(within: .zero)
    return Double(taken) / Double(callCount)
  }

  private static func median(_ values: [Double]) -> Double {
    short(values.sorted()[values.count / 2])
  }

  private static func short(_ value: Double) -> Double { (value * 100).rounded() / 100 }
}
