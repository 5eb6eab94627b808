import ArgumentParser
import BenchSupport
import Foundation

/// The servers that take the same load: Aloft, and what it is held against.
package enum ServerKind: String, CaseIterable, ExpressibleByArgument {
  case aloft
  case floorEpoll = "floor-epoll"
  case floorUV = "floor-uv"
  case swiftNIO = "swift-nio"

  /// Why it can't be started here, or nil.
  package func missing(on machine: Machine) -> String? {
    if FileManager.default.isExecutableFile(atPath: path(on: machine)) { return nil }
    return "skipped: " + machine.advice("script/stress --all --with-peers")
  }

  package func path(on machine: Machine) -> String {
    switch self {
    case .aloft: machine.executable
    case .floorEpoll, .floorUV: machine.sibling(rawValue)
    case .swiftNIO: Self.nioPath(on: machine)
    }
  }

  package func arguments(_ options: ServerOptions) -> [String] {
    let listen = ["--listen", "127.0.0.1:0"] + (options.isAsync ? ["--async"] : [])
    let busyPoll = options.busyPoll ? ["--busy-poll"] : []
    switch self {
    case .aloft:
      return ["role-serve"] + listen + busyPoll
        + ["--loops", String(options.loops)]
        + ["--max-connections", String(options.connectionsMax)]
        + (options.privateDescriptors ? ["--private-descriptors"] : [])
    case .floorEpoll, .floorUV:
      return listen + busyPoll
    case .swiftNIO:
      return listen
    }
  }

  /// Whether it can spin instead of sleeping: the others are left out where that is measured.
  package var canBusyPoll: Bool { self != .swiftNIO }
  /// Whether it answers the line `stats`, which counting connections needs.
  package var answersStats: Bool { self != .swiftNIO }
  /// Whether one process of it can hold more connections than the limit of descriptors.
  package var hasPrivateDescriptors: Bool { self == .aloft }

  private static let nioPackage = "Benchmarks/peers/nio-echo"

  private static func nioPath(on machine: Machine) -> String {
    if let named = ProcessInfo.processInfo.environment["ALOFT_NIO_ECHO"] { return named }
    return "\(machine.checkout ?? ".")/\(nioPackage)/.build/release/nio-echo"
  }
}

package struct ServerOptions {
  package var loops = 1
  package var privateDescriptors = false
  package var busyPoll = false
  /// A task for each connection; only Aloft and SwiftNIO have that.
  package var isAsync = false
  var connectionsMax = 1024

  package init(
    loops: Int = 1, privateDescriptors: Bool = false, busyPoll: Bool = false,
    connectionsMax: Int = 1024
  ) {
    self.loops = loops
    self.privateDescriptors = privateDescriptors
    self.busyPoll = busyPoll
    self.connectionsMax = connectionsMax
  }
}

/// What a server answers to `stats`; it may say more.
package struct ServerStats: Codable {
  package var connections: Int
  package var accepted: Int
  package var closed: Int

  package init(connections: Int, accepted: Int, closed: Int) {
    self.connections = connections
    self.accepted = accepted
    self.closed = closed
  }
}

/// A running server, up and listening.
package final class Server {
  package let kind: ServerKind
  package let child: Child
  package let port: UInt16

  package init(_ kind: ServerKind, options: ServerOptions, machine: Machine) throws {
    self.kind = kind
    child = try Child(
      path: kind.path(on: machine), arguments: kind.arguments(options), cpu: machine.serverCore)
    port = try child.readPort()
  }

  package func stats() throws -> ServerStats {
    try child.writeLine("stats")
    let line = try child.readLine(within: .seconds(10))
    return try JSONDecoder().decode(ServerStats.self, from: Data(line.utf8))
  }

  package func scheduling() throws -> ProcFS.Scheduling { try ProcFS.scheduling(of: child.pid) }
}
