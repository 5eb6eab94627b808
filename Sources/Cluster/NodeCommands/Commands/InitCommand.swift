import AloftLog
import ArgumentParser

/// Prepares the data directory of a new cluster's first node.
struct InitCommand: ParsableCommand {
  static let configuration: CommandConfiguration = .init(
    commandName: "init",
    abstract: "Prepares a data directory, whose node then founds a new cluster.",
    discussion: """
      Run it once, for one node of the cluster. Start the others with empty directories and that \
      node as a seed. A directory that has a node's data is refused.
      """)

  @Option(help: "Prepares this data directory, and creates it if it is missing.") var data: String

  func run() throws {
    try DataDirectory.checkPath(data)
    try telling { () throws(NodeError) in try NodeStore.initializeCluster(in: data) }
    try CommandOutput.say(
      "\(Terminal.word(data)) is prepared for a new cluster: start a node with it, and let the "
        + "others join with empty directories")
  }
}
