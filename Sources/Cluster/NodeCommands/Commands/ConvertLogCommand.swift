import AloftLog
import ArgumentParser

/// Converts a log that libraft has written.
struct ConvertLogCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "convert-log",
    abstract: "Converts a stopped node's log from the libraft engine to the aloft engine.",
    discussion: """
      A node doesn't open libraft's log. Stop all nodes of the cluster, convert each, and start \
      them without --log-engine libraft.
      """)

  @Option(help: "Converts the log in this data directory.") var data: String

  func run() throws {
    guard DataDirectory.isKnown(data) else {
      throw UserError("data: `\(data)` isn't the data directory of a node that was in a cluster")
    }
    do throws(NodeError) {
      try LogConversion.convert(node: data)
    } catch {
      throw UserError(error.description)
    }
    try CommandOutput.say(
      "done: start the node. The old log is in "
        + "\(LogConversion.former(data + "/log")); keep it until the cluster works, and has a "
        + "backup.")
  }
}
