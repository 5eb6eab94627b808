import AloftPostgres
import ArgumentParser

/// Prints what the first node would create in a store.
struct StoreSchemaCommand: ParsableCommand {
  static let configuration: CommandConfiguration = CommandConfiguration(
    commandName: "store-schema",
    abstract: "Prints the SQL that creates a cluster's schema in PostgreSQL.",
    discussion: "The first node runs this SQL itself if its role may create a schema.")

  @Option(help: "Names the cluster and its schema.") var cluster: String = "aloft"
  @Flag(help: "Prints the SQL that upgrades an earlier release's schema while its nodes run.")
  var upgrade: Bool = false

  func run() throws {
    let schema = try StoreSchema(cluster)
    try CommandOutput.say(upgrade ? schema.upgradeScript : schema.script)
  }
}
