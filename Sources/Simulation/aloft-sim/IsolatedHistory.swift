internal import AloftClusterSim
internal import AloftSystem

/// The result of a history of whole nodes that has run in a process of its own.
///
/// Only there does a seed replay: nodes iterate over dictionaries, whose order differs between
/// processes unless a variable is set at the start, and event loops leave traces in their process.
/// A node's trap ends that process alone.
struct IsolatedHistory: SimResult {
  private(set) var violation: String?
  private(set) var trace: [String] = []
  private var figures: [(name: Substring, value: UInt64)] = []

  /// Tells a process the seed whose history it has to run by itself.
  private static let seedVariable: String = "ALOFT_SIM_SEED"
  private static let violationPrefix: String = "violation: "

  /// Nil unless this process was started for one history.
  static var ownSeed: UInt64? {
    unsafe getenv(seedVariable).flatMap { UInt64(unsafe String(cString: $0)) }
  }

  /// Passes the result to the process that waits for it.
  static func report(_ result: some SimResult) {
    for line in result.trace { print(line) }
    if let violation: String = result.violation { print(violationPrefix + violation) }
    print(result.summary)
  }

  /// Without any figures.
  init() {}

  /// Runs this program again, with the same arguments.
  init(seed: UInt64) {
    unsafe setenv("SWIFT_DETERMINISTIC_HASHING", "1", 1)
    unsafe setenv(Self.seedVariable, "\(seed)", 1)
    let (output, status): (String, Int32) = Self.runAgain()
    trace = output.split(separator: "\n").map(String.init)
    guard status == 0, let summary: String = trace.popLast() else {
      violation = "the process has trapped, with status \(status)"
      return
    }
    figures = summary.split(separator: " ").map { word in
      let name: Substring = word.prefix { $0 != "=" }
      return (name, UInt64(word.dropFirst(name.count + 1)) ?? 0)
    }
    guard trace.last?.hasPrefix(Self.violationPrefix) == true else { return }
    violation = String(trace.removeLast().dropFirst(Self.violationPrefix.count))
  }

  var summary: String { figures.map { "\($0.name)=\($0.value)" }.joined(separator: " ") }

  mutating func add(_ other: IsolatedHistory) {
    if figures.isEmpty {
      figures = other.figures
      return
    }
    for place in other.figures.indices { figures[place].value &+= other.figures[place].value }
  }

  /// Returns what the process has printed, and its status as `waitpid` gives it.
  private static func runAgain() -> (output: String, status: Int32) {
    var ends: [Int32] = [0, 0]
    var actions = unsafe posix_spawn_file_actions_t()
    var child: pid_t = 0
    guard unsafe pipe(&ends) == 0, unsafe posix_spawn_file_actions_init(&actions) == 0,
      unsafe posix_spawn_file_actions_adddup2(&actions, ends[1], STDOUT_FILENO) == 0,
      unsafe posix_spawn(&child, "/proc/self/exe", &actions, nil, CommandLine.unsafeArgv, environ)
        == 0
    else { fatalError("can't start a process for a history") }
    unsafe posix_spawn_file_actions_destroy(&actions)
    close(ends[1])
    var output: [UInt8] = []
    var piece: [UInt8] = Array(repeating: 0, count: 64 << 10)
    while case let count = unsafe read(ends[0], &piece, piece.count), count > 0 {
      output += piece[..<count]
    }
    close(ends[0])
    var status: Int32 = 0
    unsafe waitpid(child, &status, 0)
    return (String(decoding: output, as: UTF8.self), status)
  }
}
