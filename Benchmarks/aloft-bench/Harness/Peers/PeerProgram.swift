import BenchSupport
import Foundation

/// Programs of `Benchmarks/peers` that do within a process what Aloft does, each in the way that
/// its own documentation recommends.
package enum PeerKind: String, CaseIterable {
  case go
  case otp
  case liburcu
  case redis
  case etcd
  case mutex = "floor-mutex"
  /// No peer: Aloft itself, as a C program uses it.
  case aloftC = "aloft-c"
  /// No peer: the browsers of the part `logins`.
  case loginLoad = "login-load"

  package static let redisServer = "/usr/bin/redis-server"
  package static let etcdServer = "/usr/bin/etcd"

  /// What to start, and what else has to be there.
  fileprivate func command(_ machine: Machine) -> (path: String, arguments: [String], needs: String)
  {
    let built = machine.peers
    func program(_ name: String) -> (String, [String], String) {
      ("\(built)/\(name)", [], "\(built)/\(name)")
    }
    return switch self {
    case .go: program("go-local")
    case .otp:
      (
        "/usr/bin/erl", ["-noshell", "-pa", built, "-run", "erlang_local", "main"],
        "\(built)/erlang_local.beam"
      )
    case .liburcu: program("urcu-names")
    case .redis: ("\(built)/redis-writers", [], Self.redisServer)
    case .etcd: ("\(built)/etcd-writers", [], Self.etcdServer)
    case .mutex: program("mutex-pool")
    case .aloftC: program("aloft-c")
    case .loginLoad: program("login-load")
    }
  }
}

/// One of them, running. It sleeps while it isn't asked.
package final class PeerProgram {
  package let kind: PeerKind
  private let child: Child

  private init(_ kind: PeerKind, _ machine: Machine) throws {
    self.kind = kind
    let command = kind.command(machine)
    child = try Child(path: command.path, arguments: command.arguments, cpu: nil)
    let line = try child.readLine(within: .seconds(20))
    guard line == "ready" else { throw BenchError("\(child.name) said `\(line)`, not `ready`") }
  }

  /// Those that are built here; the others are named once.
  package static func start(_ kinds: [PeerKind], _ context: RunContext) -> [PeerProgram] {
    kinds.compactMap { kind in
      let command = kind.command(context.machine)
      let files = FileManager.default
      guard files.isExecutableFile(atPath: command.path), files.fileExists(atPath: command.needs)
      else {
        context.noteMissing(kind.rawValue.title)
        return nil
      }
      do {
        return try PeerProgram(kind, context.machine)
      } catch {
        context.progress.note("without \(kind.rawValue): \(error)")
        return nil
      }
    }
  }

  /// The figures of its answer: `did msgs_per_s 6012345 lost 0`.
  package func measure(_ order: String) throws -> [Line] {
    try child.writeLine(order)
    return try Self.figures(in: child.readLine(within: .seconds(60)), to: order)
  }

  package static func figures(in line: String, to order: String) throws -> [Line] {
    let words = line.split(separator: " ").map(String.init)
    guard words.first == "did", words.count % 2 == 1 else {
      throw BenchError("`\(line)` is no answer to `\(order)`")
    }
    return try stride(from: 1, to: words.count, by: 2).map { at in
      guard let value = Double(words[at + 1]) else {
        throw BenchError("`\(line)` is no answer to `\(order)`")
      }
      return (words[at], value, unit(of: words[at]))
    }
  }

  private static func unit(of name: String) -> String {
    if name.hasSuffix("_per_s") { return "1/s" }
    if name.hasSuffix("_pct") { return "%" }
    if name.hasSuffix("_ns") { return "ns" }
    return name.hasSuffix("_us") ? "us" : name.hasSuffix("_ms") ? "ms" : "1"
  }
}
