import Aloft
import AloftNode
import AloftOperations
import Synchronization

/// Answers requests about a node: on its control socket, and on its page with `/health`, `/ready`
/// and `/metrics`. It has an event loop of its own, so it answers even if the node's loops are busy
/// or have their maximum number of connections.
final class ControlServer: Sendable {
  let runtime: Runtime
  private let files = Mutex<[SocketFile]>([])

  static let connectionsMax = 512

  init(connectionsMax: Int) throws {
    runtime = try Runtime(.init(eventLoops: 1, connectionsMax: connectionsMax))
  }

  func operations(
    _ looked: Runtime, _ place: NodePlace, _ journal: Journal
  ) -> OperationsServer {
    var instruments = Instruments(looked, place: place)
    instruments.add {
      .total(
        "log_lines_lost", UInt64(Output.error.lost),
        "Log lines that were dropped because nothing read them.")
    }
    return OperationsServer(instruments, journal: journal, servedBy: runtime)
  }

  /// Opens the sockets; those from the service manager have priority over the options.
  func open(
    _ options: RunOptions, _ operations: OperationsServer, _ handler: ControlHandler,
    _ manager: ServiceManager
  ) async throws {
    if let descriptor = manager.sockets["control"] {
      if let why: String = SocketAccess.openness(of: descriptor) {
        throw UserError(
          "every user could use the control socket, and read all sessions through it: \(why)")
      }
      _ = try await runtime.listen(inherited: descriptor, handler: handler)
    } else if let control = options.control {
      if let file = try file(control, "control") {
        _ = try await runtime.listen(inherited: file.descriptor, handler: handler)
      } else {
        _ = try await runtime.listen(on: control, handler: handler)
      }
    } else {
      await openUsualControl(options, handler)
    }
    if let descriptor = manager.sockets["metrics"] {
      Output.addresses.say(
        "metrics at \(try await operations.listen(inherited: descriptor).address)")
    } else if let metrics = options.metrics {
      if let file = try file(metrics, "metrics-listen") {
        try await operations.listen(inherited: file.descriptor)
        Output.addresses.say("metrics at \(metrics)")
      } else {
        do {
          Output.addresses.say("metrics at \(try await operations.listen(on: metrics).address)")
        } catch {
          throw UserError("metrics-listen: can't listen on \(metrics): \(error)")
        }
      }
    }
  }

  /// The default socket wasn't requested, so the node runs without it if it can't be opened.
  private func openUsualControl(_ options: RunOptions, _ handler: ControlHandler) async {
    do {
      guard let path = ControlPlace.made(for: options.node.name) else {
        throw UserError("there is no directory for it")
      }
      guard let file = try file(SocketAddress(unixPath: path), "control") else { return }
      _ = try await runtime.listen(inherited: file.descriptor, handler: handler)
      options.log.write(.info, "it can be asked", [("control", path)])
    } catch {
      options.log.write(
        .notice, "no control socket: give its path with --control", [("why", "\(error)")])
    }
  }

  /// Nil for an address without a file.
  private func file(_ address: SocketAddress, _ option: String) throws -> SocketFile? {
    guard address.port == nil, address.host.utf8.first != 0 else { return nil }
    let file = try SocketFile(address.host, option: option)
    files.withLock { $0.append(file) }
    return file
  }

  func removeFiles() { for file in files.withLock({ $0 }) { file.remove() } }

  /// Requests under way are answered first.
  func close() async {
    removeFiles()
    await runtime.shutdown(within: .milliseconds(200))
  }
}
