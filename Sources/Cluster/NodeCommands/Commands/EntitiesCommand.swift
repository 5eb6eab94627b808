import ArgumentParser

/// Asks a running node about the cluster's entities.
struct EntitiesCommand: ParsableCommand {
  static let configuration: CommandConfiguration = .init(
    commandName: "entities",
    abstract: "Lists, shows, retries and removes the cluster's entities.",
    subcommands: [List.self, Show.self, Retry.self, Remove.self])

  struct List: ParsableCommand {
    static let configuration: CommandConfiguration = .init(
      abstract: "Lists the entities that have a state, an alarm or unsent messages.")
    @OptionGroup var node: ControlOption
    @Argument(help: "Names their kind. Default: all kinds.") var kind: String?
    @Option(help: "Lists only those whose names begin with this.") var prefix: String?
    @Flag(help: "Lists only those with a failed effect, or with work that has been due for 5 s.")
    var overdue: Bool = false

    func run() throws {
      let line: String = try EntityAnswers.line(
        overdue ? "overdue" : "list", kind: kind, prefix: prefix)
      let list: EntityList = try EntityList(node.request(line))
      if node.json { try list.printJSON() } else { try list.printLines() }
    }
  }

  struct Show: ParsableCommand {
    static let configuration: CommandConfiguration = .init(
      abstract: "Shows an entity's state, its alarm and its outbox.")
    @OptionGroup var node: ControlOption
    @Argument(help: "Names the entity's kind.") var kind: String
    @Argument(help: "Names the entity.") var name: String

    func run() throws { try node.ask(EntityAnswers.line("show", [kind, name])) }
  }

  struct Retry: ParsableCommand {
    static let configuration: CommandConfiguration = .init(
      abstract: "Ends the pauses after failures of an entity's alarm and of its outbox.")
    @OptionGroup var node: ControlOption
    @Argument(help: "Names the entity's kind.") var kind: String
    @Argument(help: "Names the entity.") var name: String

    func run() throws { try node.order(EntityAnswers.line("retry", [kind, name])) }
  }

  struct Remove: ParsableCommand {
    static let configuration: CommandConfiguration = .init(
      abstract: "Removes an entity's state, its alarm and its outbox.")
    @OptionGroup var node: ControlOption
    @Argument(help: "Names the entity's kind.") var kind: String
    @Argument(help: "Names the entity.") var name: String
    @Option(help: "Removes only the message with this ID from its outbox.") var message: UInt64?

    func run() throws {
      try node.order(
        EntityAnswers.line("remove", [kind, name] + (message.map { ["\($0)"] } ?? [])))
    }
  }
}
