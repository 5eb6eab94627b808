import NodeCommands

@main
enum Main {
  static func main() async { await runNodeCommand() }
}
