import AloftSystem
import ArgumentParser
import Synchronization

/// Does what the command line of `aloft-node` says, and ends the process.
package func runNodeCommand() async { await AloftNodeCommand.main() }

struct AloftNodeCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "aloft-node",
    abstract: "Runs a node of a cluster, and controls running ones.",
    discussion: """
      Options may also be given in a file, one per line (`name = a`), or in the environment \
      (`ALOFT_NODE_NAME=a`). The command line overrides the environment, which overrides the file.
      """,
    version: "aloft-node \(aloftVersion)",
    subcommands: [
      RunCommand.self, InitCommand.self, CheckConfigCommand.self, StatusCommand.self,
      MembersCommand.self, SlotsCommand.self, MetricsCommand.self, TopCommand.self,
      EntitiesCommand.self, DrainCommand.self, UndrainCommand.self, ForgetCommand.self,
      ReloadCommand.self, LeaveCommand.self, TokenCommand.self, BackupCommand.self,
      RestoreCommand.self, RecoverCommand.self, ConvertLogCommand.self, StoreSchemaCommand.self,
    ])

  static func main() async {
    Descriptors.prepare()
    do {
      var command = try await asyncParseAsRoot()
      if var command = command as? AsyncParsableCommand {
        try await command.run()
      } else {
        try command.run()
      }
    } catch {
      end(error)
    }
    end(ExitCode.success)
  }

  /// Ends the process with a sentence about the error. Requested help goes to standard output.
  private static func end(_ error: any Error) -> Never {
    let code = exitCode(for: error)
    if code.isSuccess {
      let text = fullMessage(for: error)
      do {
        if !text.isEmpty { try CommandOutput.say(text) }
      } catch {
        end(error)
      }
    } else if !(error is ExitCode) {
      let text: String = message(for: error)
      Output.error.say("Error: \(withoutPassword(text) ?? text)")
      // If the options are invalid, says where they are listed.
      if code == .validationFailure, !(error is UserError) {
        let word = CommandLine.arguments.dropFirst().first { !$0.hasPrefix("-") }
        let command = configuration.subcommands.first { $0._commandName == word }
        let name = command.map { " \($0._commandName)" } ?? ""
        Output.error.say("`aloft-node\(name) --help` lists the options.")
      }
    }
    // A node must end in time even if its output isn't read; other commands wait for their reader.
    let limit = NodeProcess.hasBegun.load(ordering: .relaxed) ? 2_000 : Int.max
    Output.standard.flush(milliseconds: limit)
    Output.error.flush(milliseconds: limit)
    Glibc.exit(error is UserError ? EX_USAGE : code.rawValue)
  }
}
