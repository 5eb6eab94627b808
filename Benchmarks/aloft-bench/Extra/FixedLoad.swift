import BenchHarness
import BenchSupport

/// The program `door-load` on a core of its own: it sends the same bytes again and again, and costs
/// a fraction of what any server does.
struct FixedLoad {
  private let program: Child

  /// - Throws: `BenchError` if `script/peers` hasn't compiled it.
  init(_ machine: Machine) throws {
    let path = machine.peers + "/door-load"
    program = try Child(path: path, arguments: [], cpu: machine.loadCore)
    guard try program.readLine(within: .seconds(10)) == "ready" else {
      throw BenchError("\(program.name) isn't ready")
    }
  }

  /// Says one of the lines in `door_load.c`.
  func obey(_ order: String) throws -> [Line] {
    try begin(order)
    return try finish(order)
  }

  /// Several loads obey at the same time when each is told to begin before one has to finish.
  func begin(_ order: String) throws { try program.writeLine(order) }

  func finish(_ order: String, within limit: Duration = .seconds(60)) throws -> [Line] {
    try PeerProgram.figures(in: answer(within: limit), to: order)
  }

  func answer(within limit: Duration = .seconds(60)) throws -> String {
    try program.readLine(within: limit)
  }

  /// What the load has seen, and the server's processor time for each answer.
  func run(milliseconds: Int, against server: Child) throws -> [Line] {
    let before = try ProcFS.scheduling(of: server.pid).running
    var lines = try obey("run \(milliseconds)")
    let spent = try ProcFS.scheduling(of: server.pid).running - before
    guard let at = lines.firstIndex(where: { $0.name == "answered" }), lines[at].value > 0 else {
      throw LateError("\(server.name) has answered nothing")
    }
    lines[at] = ("server_cpu_us", spent / 1e3 / lines[at].value, "us")
    return lines
  }

  func stop() { program.stop(grace: .milliseconds(500)) }
}

extension FixedLoad {
  /// Has the loads listen, and then a server notify all their clients.
  /// - Parameter notify: returns the time at which the server began.
  /// - Returns: how many microseconds after that each client has heard of it, in ascending order,
  ///   and what the loads have counted.
  static func hear(
    _ order: String, _ loads: [FixedLoad], notify: () throws -> Substring
  ) throws -> (times: [Int], lines: [Line]) {
    for load in loads { try load.begin(order) }
    for load in loads {
      guard try load.answer() == "hearing" else { throw BenchError("a load doesn't listen") }
    }
    let began = try notify()
    let lines = try loads.flatMap { try $0.finish(order) }
    for load in loads { try load.begin("times \(began)") }
    let times = try loads.flatMap { load in
      try load.answer().split(separator: " ").dropFirst().compactMap { Int($0) }
    }
    return (times.sorted(), lines)
  }
}
