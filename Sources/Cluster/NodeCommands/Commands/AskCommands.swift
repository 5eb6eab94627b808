import ArgumentParser

/// The options that all questions share: the control socket of a running node.
struct ControlOption: ParsableArguments {
  @Option(help: "Connects to this control socket. Default: the socket of the only local node.")
  var control: String?
  @Flag(help: "Prints the answer as JSON.") var json = false

  private static let configuration = "/etc/aloft-node/node.conf"

  /// Sends a question, and prints the answer. An error's text becomes this command's.
  func ask(_ line: String) throws {
    let answer = try exchange(json ? "json " + line : line)
    // A list may be empty.
    if !answer.isEmpty { try CommandOutput.say(answer) }
  }

  /// Sends a request for a change, and prints that it was done.
  func order(_ line: String) throws {
    let answer = try exchange(line)
    try CommandOutput.say(json ? "{\"done\":true}" : answer)
  }

  /// The same for a request that concerns a member.
  func order(_ request: String, _ member: String) throws {
    guard !member.isEmpty else { throw UserError("name a member: `members` lists them") }
    try order("\(request) \(member)")
  }

  func exchange(_ line: String) throws -> String {
    var lines: [String] = []
    try request(line).readLines { lines.append(String(decoding: $0, as: UTF8.self)) }
    return lines.joined(separator: "\n")
  }

  func request(_ line: String) throws -> ControlRequest {
    ControlRequest(path: try path(), line: line)
  }

  /// The given path, that of the variable or the service's options, or the only one that answers.
  private func path() throws -> String {
    // Mistakes in options of other names are for `run` to report.
    let settings = Result {
      try Settings(file: nil, environment: Settings.environment(of: "control"))
    }
    if let control = control ?? (try? settings.get())?["control"] {
      return Self.plain(control)
    }
    let service = (try? Settings(file: Self.configuration))?["control"].map(Self.plain)
    let found = ControlPlace.found()
    if let service, found.isEmpty || found.contains(service) { return service }
    guard found.count < 2 else {
      throw UserError(
        "several nodes are running: choose one with --control: \(found.joined(separator: ", "))")
    }
    guard let only = found.first else {
      _ = try settings.get()
      throw UserError(
        "no node's control socket was found: name it with --control or ALOFT_NODE_CONTROL, as it "
          + "was given to `run`")
    }
    return only
  }

  private static func plain(_ path: String) -> String {
    path.hasPrefix("unix:") ? String(path.dropFirst(5)) : path
  }
}

struct StatusCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "status",
    abstract: "Shows the node's state, the leader, and how many more voters may fail.")
  @OptionGroup var node: ControlOption
  func run() throws { try node.ask("status") }
}

struct MembersCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "members", abstract: "Lists the cluster's members, as seen by the node.")
  @OptionGroup var node: ControlOption
  func run() throws { try node.ask("members") }
}

struct SlotsCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "slots", abstract: "Shows how many of the 16,384 slots each member owns.")
  @OptionGroup var node: ControlOption
  func run() throws { try node.ask("slots") }
}

struct MetricsCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "metrics",
    abstract: "Prints the node's metrics in the Prometheus text format.")
  @OptionGroup var node: ControlOption
  func run() throws { try node.ask("metrics") }
}

struct DrainCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "drain", abstract: "Moves a member's slots to the others.")
  @OptionGroup var node: ControlOption
  @Argument(help: "Names the member.") var name: String
  func run() throws { try node.order("drain", name) }
}

struct UndrainCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "undrain", abstract: "Gives a drained member its share of the slots again.")
  @OptionGroup var node: ControlOption
  @Argument(help: "Names the member.") var name: String
  func run() throws { try node.order("undrain", name) }
}

struct ForgetCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "forget",
    abstract: "Removes a member that is down and won't return.")
  @OptionGroup var node: ControlOption
  @Argument(help: "Names the member.") var name: String
  func run() throws { try node.order("forget", name) }
}

struct ReloadCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "reload",
    abstract: """
      Reloads the key file, the certificates, and the store's connection string from the file of \
      --config. Open connections stay open.
      """)
  @OptionGroup var node: ControlOption
  func run() throws { try node.order("reload") }
}

struct LeaveCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "leave",
    abstract: "Hands the node's slots over, removes it from the cluster, and stops it.")
  @OptionGroup var node: ControlOption
  func run() throws { try node.order("leave") }
}
