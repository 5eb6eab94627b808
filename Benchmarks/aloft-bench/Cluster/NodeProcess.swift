import BenchHarness
import BenchSupport
import Foundation

/// Nodes that are measured: ours, and others' programs that speak the same lines.
package enum NodeKind: String, CaseIterable {
  case aloft, zeromq, otp

  func isInstalled(on machine: Machine) -> Bool {
    switch self {
    case .aloft: true
    case .zeromq: FileManager.default.isExecutableFile(atPath: path(on: machine))
    case .otp:
      FileManager.default.isExecutableFile(atPath: path(on: machine))
        && FileManager.default.fileExists(atPath: machine.peers + "/erlang_node.beam")
    }
  }

  func path(on machine: Machine) -> String {
    switch self {
    case .aloft: machine.executable
    case .zeromq: machine.peers + "/zmq-node"
    case .otp: "/usr/bin/erl"
    }
  }

  /// No epmd: Erlang's nodes have one port, each on an address of its own.
  func arguments(_ index: Int, machine: Machine, data: String, seed: String?) -> [String] {
    switch self {
    case .aloft:
      return ["role-node", "n\(index)", "--data", "\(data)/n\(index)"]
        + (seed.map { ["--seed", $0] } ?? [])
    case .zeromq: return []
    case .otp:
      // Its distribution gathers writes, as our links do, only with these.
      let sockets =
        "[{delay_send,true},{nodelay,true},{buffer,65536},{sndbuf,65536},{recbuf,65536}]"
      return [
        "-noshell", "-pa", machine.peers, "-start_epmd", "false", "-erl_epmd_port", "7370",
        "-kernel", "inet_dist_use_interface", "{127,0,9,\(index + 1)}",
        "-kernel", "inet_dist_connect_options", sockets,
        "-kernel", "inet_dist_listen_options", sockets,
        // Its warnings about a killed node would be taken for answers.
        "-kernel", "logger_level", "error",
        "-name", "n\(index)@127.0.9.\(index + 1)", "-setcookie", "bench", "-run", "erlang_node",
        "main", "0",
      ]
    }
  }
}

/// A node in a process of its own. Lines that come by themselves are kept until they are asked for.
package final class NodeProcess {
  package let child: Child
  package let index: Int
  package let startedAt: UInt64
  private(set) var bootedAt: UInt64 = 0
  package private(set) var address = ""
  private var news: [[Substring]] = []

  /// - Parameters:
  ///   - options: more of the node's own.
  ///   - prefix: a program that runs it, and its arguments.
  ///   - program: another one than this machine's of its kind.
  package init(
    _ kind: NodeKind, index: Int, machine: Machine, data: String, seed: String?, cpu: Int?,
    options: [String] = [], prefix: [String] = [], program: String? = nil
  ) throws {
    self.index = index
    startedAt = monotonicNow()
    let own = kind.arguments(index, machine: machine, data: data, seed: seed) + options
    let words = prefix + [program ?? kind.path(on: machine)] + own
    child = try Child(path: words[0], arguments: Array(words.dropFirst()), cpu: cpu)
  }

  package func waitUntilReady() throws {
    if !address.isEmpty { return }
    address = String(try answer("ready", within: .seconds(30))[1])
  }

  /// The next line that is no news.
  private func answer(_ word: String, within limit: Duration) throws -> [Substring] {
    var patience = Patience(limit)
    while true {
      let line = try child.readLine(&patience)
      let words = line.split(separator: " ")
      switch words.first {
      case "booted": bootedAt = UInt64(words[1]) ?? 0
      case "up", "dead", "accepting", "slots": news.append(words)
      case "stopped": throw BenchError("\(child.name): \(line)")
      default:
        guard words.first == Substring(word) else {
          throw BenchError("\(child.name) said `\(line)` instead of `\(word)`")
        }
        return words
      }
    }
  }

  /// Without a line it only waits for the answer.
  package func order(_ line: String?, _ word: String, within limit: Duration = .seconds(60)) throws
    -> [Substring]
  {
    if let line { try child.writeLine(line) }
    return try answer(word, within: limit)
  }

  /// Waits for the end of the order `leave`, and throws if the process has ended instead.
  func awaitLeaving() throws {
    var patience = Patience(.seconds(60))
    while try !["left", "stopped it has left the cluster"].contains(child.readLine(&patience)) {}
  }

  /// The time of the first news of this kind, past or to come, that `isIt` says yes to.
  package func time(of word: String, within limit: Duration, _ isIt: (Int) -> Bool) throws -> UInt64
  {
    var patience = Patience(limit)
    while true {
      if let found = news.first(where: { $0[0] == Substring(word) && isIt(Int($0[1]) ?? 0) }) {
        return UInt64(found[2]) ?? 0
      }
      let words = try child.readLine(&patience).split(separator: " ")
      switch words.first {
      case "booted": bootedAt = UInt64(words[1]) ?? 0
      case "ready": address = String(words[1])
      case "up", "dead", "accepting", "slots": news.append(words)
      default: throw BenchError("\(child.name) said `\(words.joined(separator: " "))`")
      }
    }
  }

  /// The time of the first news of this kind that has come and that `isIt` says yes to.
  package func firstNews(of word: String, _ isIt: (Int) -> Bool) -> UInt64? {
    news.first { $0[0] == Substring(word) && isIt(Int($0[1]) ?? 0) }.flatMap { UInt64($0[2]) }
  }

  /// What stands behind the time, by the number.
  package func texts(of word: String) -> [(Int, String)] {
    news.filter { $0[0] == Substring(word) && $0.count > 3 }.map {
      (Int($0[1]) ?? 0, String($0[3]))
    }
  }

  package func numbers(of word: String) -> [Int] {
    news.filter { $0[0] == Substring(word) }.map { Int($0[1]) ?? 0 }
  }

  package func forgetNews() { news = [] }
  package func newsCount(of word: String, _ isIt: (Int) -> Bool = { _ in true }) -> Int {
    news.count { $0[0] == Substring(word) && isIt(Int($0[1]) ?? 0) }
  }
}
