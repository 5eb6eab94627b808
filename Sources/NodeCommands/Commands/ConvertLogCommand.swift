import AloftLog
import ArgumentParser

/// Converts the log of a node for the other engine.
struct ConvertLogCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "convert-log",
    abstract: "Converts a stopped node's log from the libraft engine to the aloft engine.",
    discussion: """
      All nodes of a cluster must use the same engine. Stop them all, convert each, and start them \
      without --log-engine libraft.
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
      "done: start the node with --log-engine aloft. The old log is in "
        + "\(LogConversion.former(data + "/log")); keep it until the cluster works, and has a "
        + "backup.")
  }
}
