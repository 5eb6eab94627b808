import BenchExtraWorkloads
import BenchHarness
import BenchSupport
import Foundation

/// Typed calls of a tool over HTTP, in turn with the official Python server and with our own plain
/// responses, and what sessions and listening clients cost in memory.
package struct ToolsScenario: Scenario {
  package static let id = "12-tools"
  package static let title = "Tools for agents"

  package init() {}

  package func run(_ context: RunContext) throws -> [Figure] {
    context.progress.step("\(Self.id) calls")
    let milliseconds = context.size(1_000, quick: 100)
    let ours = try ToolRig(.aloft, context)
    defer { ours.stop() }
    var contenders = [Contender(name: "aloft") { try ours.call(for: milliseconds) }]
    let handler = try ToolRig(.plain(.http), context)
    defer { handler.stop() }
    let tasks = try ToolRig(.plain(.httpTasks), context)
    defer { tasks.stop() }
    contenders.append(Contender(name: "plain-http") { try handler.call(for: milliseconds) })
    contenders.append(Contender(name: "async-http") { try tasks.call(for: milliseconds) })
    let official = ToolRig.official(context)
    defer { official?.stop() }
    if let official {
      contenders.append(
        Contender(name: "mcp-python") { try official.call(for: milliseconds) })
    }
    let onLoop: [Figure] = try Turns.figures(
      self, context, config: "clients=64 bytes=400 closed-loop",
      rounds: context.rounds(of: contenders.count), contenders)
    let threads = try ToolRig(.aloftOnThreads, context)
    defer { threads.stop() }
    let onThreads: [Figure] = try Turns.figures(
      self, context, config: "clients=64 bytes=400 on-threads", rounds: context.rounds(of: 2),
      [Contender(name: "aloft") { try threads.call(for: milliseconds) }, contenders[1]])
    return onLoop + onThreads + (try memory(context))
      + (try ToolCrowd.Kind.allCases.flatMap { try ToolCrowd($0, context).measure() })
  }

  private func memory(_ context: RunContext) throws -> [Figure] {
    let sessions = context.size(100_000, quick: 1_000)
    context.progress.step("\(Self.id) memory")
    let rig = try ToolRig(.aloft, context)
    defer { rig.stop() }
    // What the first ones bring along is not of each.
    _ = try rig.measure("sessions 100")
    let before = try rig.resident()
    let begun = try rig.measure("sessions \(sessions)")
    let idle = try rig.resident()
    return [
      ("session_bytes", Double(idle - before) / Double(sessions), "B"),
      ("lost", begun.first { $0.name == "lost" }?.value ?? 0, "sessions"),
    ].map {
      figure(
        context, system: "aloft", config: "sessions=\(sessions)", $0.0, $0.1, $0.2)
    }
  }
}

/// A tool server and its clients, each a process.
private final class ToolRig {
  enum Kind {
    case aloft
    case aloftOnThreads
    /// By an interpreter that has the package `mcp`.
    case python(String)
    /// A server of scenario 13-door, with that scenario's requests in place of calls.
    case plain(RoleDoor.Service)
  }

  private let server: Child
  private let port: UInt16
  /// As in `door_load.c`.
  private var order: String = "tools"
  /// Begins sessions and listens.
  private let load: Child
  private var calls: FixedLoad?
  private let machine: Machine

  init(_ kind: Kind, _ context: RunContext) throws {
    let machine = context.machine
    self.machine = machine
    switch kind {
    case .aloft, .aloftOnThreads:
      let flags: [String] = if case .aloft = kind { [] } else { ["--on-threads"] }
      let connectionsMax = min(machine.descriptorsMax, 30_000) - 100
      server = try Child(
        path: machine.executable,
        arguments: ["role-tools", "--max-connections", "\(connectionsMax)"] + flags,
        cpu: machine.serverCore)
      port = try server.readPort()
    case .plain(let service):
      server = try Child(
        path: machine.executable, arguments: ["role-door", service.rawValue],
        cpu: machine.serverCore)
      port = try server.readPort()
      order = "http"
    case .python(let interpreter):
      port = try LoopbackPort.free()
      server = try Child(
        path: interpreter,
        arguments: ["\(machine.checkout ?? ".")/Benchmarks/peers/mcp_server.py", "\(port)"],
        cpu: machine.serverCore)
      try LoopbackPort.wait(for: port, within: .seconds(30))
    }
    load = try Child(
      path: machine.executable, arguments: ["role-calls", "--port", "\(port)"],
      cpu: machine.loadCore)
  }

  /// The official server, where `script/check clients` has installed it.
  static func official(_ context: RunContext) -> ToolRig? {
    let interpreter = (context.machine.checkout ?? ".") + "/.build/clients/mcp/bin/python3"
    guard FileManager.default.isExecutableFile(atPath: interpreter) else {
      context.noteMissing("mcp-python", addedBy: "script/check clients")
      return nil
    }
    do { return try ToolRig(.python(interpreter), context) } catch {
      context.progress.note("without mcp-python: \(error)")
      return nil
    }
  }

  /// 64 clients, each of which sends one call after the other.
  func call(for milliseconds: Int) throws -> [Line] {
    let load: FixedLoad = try calls ?? FixedLoad(machine)
    if calls == nil {
      calls = load
      _ = try load.obey("\(order) \(port) 64")
    }
    // Rates are compared by their name.
    return try load.run(milliseconds: milliseconds, against: server).map { line in
      line.name == "answers_per_s" ? ("calls_per_s", line.value, line.unit) : line
    }
  }

  func measure(_ order: String) throws -> [Line] {
    try load.writeLine(order)
    return try PeerProgram.figures(in: load.readLine(within: .seconds(300)), to: order)
  }

  func resident() throws -> Int { try ProcFS.memory(of: server.pid).resident }

  func stop() {
    calls?.stop()
    load.stop()
    server.stop(grace: .milliseconds(500))
  }
}
