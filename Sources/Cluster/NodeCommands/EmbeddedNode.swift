package import AloftNode
import ArgumentParser

/// What `aloft-node run --config FILE` runs, within another program, which keeps the signals to
/// itself. The other commands of `aloft-node` work with it.
package struct EmbeddedNode: Sendable {
  private let signals = Signals()
  private let process: NodeProcess
  private let leavesAtStop: Bool
  /// Whether its cluster is kept in PostgreSQL.
  package let usesStore: Bool

  /// Reads and checks the options.
  package init(config: String?, store: String? = nil, keyFile: String? = nil) throws {
    let given: [(String, String?)] = [("config", config), ("store", store), ("key-file", keyFile)]
    let arguments: [String] = given.compactMap { name, value in value.map { "--\(name)=\($0)" } }
    // The node shares its processors with the program's children. While those start it is paused
    // for longer than the standard lease, and a node that is declared dead loses its calls.
    let options = try RunArguments.parse(arguments)
      .checked(timingOnStore: .relaxed, defaultLoops: 1)
      .resolved()
    guard !options.leavesAtStop || options.node.store != nil else {
      throw UserError(
        "leave-at-stop is for `aloft-node run`: remove it, and use `aloft-node "
          + "leave` or forget-after")
    }
    leavesAtStop = options.leavesAtStop
    usesStore = options.node.store != nil
    process = try NodeProcess(options, signals)
  }

  /// Returns after ``stop()``, or when the node has left its cluster.
  /// - Throws: why it can't join, or has ended by itself.
  package func run(joined: @Sendable (Node) -> Void) async throws {
    defer { Output.error.flush(milliseconds: 2_000) }
    try await process.run(joined: joined)
  }

  /// Reads keys and certificates again.
  package func reload() { signals.reload() }

  /// The program's last step: the process ends if the node takes more than a second for it.
  /// On a store the node first leaves its cluster.
  package func stop() {
    process.limitTimeToStop()
    if leavesAtStop { signals.leave() } else { signals.stop() }
  }
}
