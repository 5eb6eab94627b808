import AloftAtomics
import AloftCluster
import AloftLog
import AloftSystem
import ArgumentParser

/// Takes a backup of a running node.
struct BackupCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "backup",
    abstract: "Writes the cluster's sessions to a file, or to standard output.",
    discussion: """
      The backup contains every write that was acknowledged before it began. The cluster keeps \
      serving, and the file appears only when it is complete. Save the cluster's key separately, \
      because clients' tokens depend on it.
      """)

  @Argument(help: "Writes to this file. Default: standard output.") var file: String?
  @OptionGroup var node: ControlOption

  func run() throws {
    let file = file == "-" ? nil : file
    guard file != nil || isatty(1) == 0 else {
      throw UserError(
        "a backup can't be written to a terminal: name a file, or redirect the output to one")
    }
    var target = try telling { () throws(NodeError) in
      guard let file else { return try BackupTarget(descriptor: 1, name: "standard output") }
      return try BackupTarget(file)
    }
    let sessions = try node.backup(to: &target)
    do throws(NodeError) {
      try target.finish()
    } catch {
      throw UserError(error.description)
    }
    // Without a terminal, for example in a cron job, success prints nothing.
    guard isatty(2) != 0 else { return }
    let place = file.map { " are in \(Terminal.word($0))" } ?? " were written"
    Output.error.say("\(sessions) sessions\(place)")
  }
}

/// Makes a data directory from a backup.
struct RestoreCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "restore",
    abstract: "Restores a backup into a data directory or a database, for a new cluster.",
    discussion: """
      Start one node on the restored directory to found the cluster. Start the others with empty \
      directories and that node as a seed.
      """)

  @Argument(help: "Reads this backup file, or standard input for -.") var file: String
  @Option(
    name: [.customLong("data-dir"), .customLong("data")],
    help: "Writes to this data directory, which must be missing or empty.")
  var directory: String?
  @Option(help: "Restores into PostgreSQL at this connection string.") var store: String?
  @Option(help: "Names the new cluster and its schema, with --store.")
  var cluster: String = "aloft"
  @Flag(help: "Allows unencrypted connections to a remote database.")
  var plaintextOffLoopback: Bool = false
  @Option(help: "Reads the database's password from this file.") var storePasswordFile: String?
  @Flag(help: "Declares that the provider makes commits durable even with fsync off.")
  var storeReplicated: Bool = false
  @Option(help: LogEngineOption.help) var logEngine: String = LogEngineOption.only

  func validate() throws {
    guard (directory == nil) == (store == nil) else { return }
    throw ValidationError("restore needs either --data-dir or --store")
  }

  private func restore(into store: String) throws {
    var options: NodeOptions = NodeOptions(keys: [], store: store)
    (options.cluster, options.plaintextOffLoopback) = (cluster, plaintextOffLoopback)
    options.storePasswordFile = storePasswordFile
    options.isStoreReplicated = storeReplicated
    let state = try telling { () throws(NodeError) in
      try Restoring.restore(file, intoStoreOf: options)
    }
    try CommandOutput.say(
      "\(state.sessions) sessions of \(TimeOfDay.text(state.time)) are in the schema "
        + "\(Terminal.word(cluster)): start the nodes with that store")
  }

  func run() throws {
    try LogEngineOption.check(logEngine)
    guard let directory else { return try restore(into: store ?? "") }
    let state = try telling { () throws(NodeError) in
      try Restoring.restore(file, into: directory)
    }
    try CommandOutput.say(
      "\(state.sessions) sessions of \(TimeOfDay.text(state.time)) are in "
        + "\(Terminal.word(directory)): start a node with it, and let the others join with empty "
        + "directories")
  }
}

/// Makes a data directory from the data of surviving nodes.
struct RecoverCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "recover",
    abstract: "Builds a data directory from the surviving nodes after a majority is lost.",
    discussion: """
      Stop the surviving nodes first. The command reads the most recent of their directories, and \
      changes none. Writes that only the lost nodes had acknowledged are missing. Never start the \
      lost nodes again.
      """)

  @Option(
    name: [.customLong("data-dir"), .customLong("data")],
    help: "Reads this surviving node's data directory (repeatable).")
  var directories: [String]
  @Option(help: "Writes to this data directory, which must be missing or empty.") var into: String
  @Option(help: LogEngineOption.help) var logEngine: String = LogEngineOption.only

  func run() throws {
    try LogEngineOption.check(logEngine)
    let state = try telling { () throws(NodeError) in
      try Restoring.recover(directories, into: into)
    }
    for survivor in state.survivors where state.survivors.count > 1 {
      try CommandOutput.say(
        "\(Terminal.word(survivor.path)) has entries up to \(survivor.index), the last of term "
          + "\(survivor.term)" + (survivor.path == state.taken ? ": it is taken" : ""))
    }
    for fault in state.faults { Output.error.say("Warning: \(fault)") }
    let restored = state.restored
    try CommandOutput.say(
      "\(restored.sessions) sessions are in \(Terminal.word(into)), as of entry \(restored.index). "
        + "The log was written last at \(TimeOfDay.text(restored.time)), "
        + "\(Self.age(restored.time)) ago: writes acknowledged later, or by the lost nodes only, "
        + "are missing. Start a node with it, and let the others join with empty directories")
  }

  private static func age(_ time: UInt64) -> String {
    let seconds = TimeOfDay.milliseconds.saturatingMinus(time) / 1_000
    switch seconds {
    case ..<120: return "\(seconds) s"
    case ..<7_200: return "\(seconds / 60) min"
    case ..<172_800: return "\(seconds / 3_600) h"
    default: return "\(seconds / 86_400) days"
    }
  }
}

func telling<Value: ~Copyable>(_ body: () throws(NodeError) -> Value) throws -> Value {
  do throws(NodeError) {
    return try body()
  } catch {
    throw UserError(error.description)
  }
}

extension ControlOption {
  /// Requests a backup from the node, and writes it to `target`. An error's text becomes this
  /// command's.
  fileprivate func backup(to target: inout BackupTarget) throws -> UInt64 {
    let request: ControlRequest = try request("backup")
    let (path, file): (String, Int32) = (request.path, try request.send())
    if let refusal = Self.refusal(file) {
      close(file)
      throw UserError(refusal)
    }
    do throws(NodeError) {
      return try BackupReader.pass(file, "what the node at \(path) has sent", to: &target)
    } catch {
      throw UserError(error.description)
    }
  }

  /// The error that the node sends instead of a backup.
  private static func refusal(_ file: Int32) -> String? {
    let beginning = Array(ControlRequest.errorMark.utf8)
    var bytes = [UInt8](repeating: 0, count: 1_024)
    let flags = Int32(MSG_PEEK | MSG_WAITALL)
    guard unsafe recv(file, &bytes, beginning.count, flags) == beginning.count,
      bytes.starts(with: beginning)
    else { return nil }
    let count = unsafe recv(file, &bytes, bytes.count, Int32(MSG_WAITALL))
    let text = String(decoding: bytes[beginning.count..<max(beginning.count, count)], as: UTF8.self)
      .split(separator: "\n").joined(separator: " ")
    return text.hasPrefix("unknown")
      ? "the running node has an earlier version, which can't make backups: upgrade it first"
      : text
  }
}
