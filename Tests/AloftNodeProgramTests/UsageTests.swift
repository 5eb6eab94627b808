import Foundation
import Testing

/// The help of each command shows the words by which the program runs it.
struct UsageTests {
  /// What `--experimental-dump-help` prints, as far as it matters here.
  private struct Command: Decodable {
    var commandName: String
    var subcommands: [Command]?

    /// The words that lead to each command below this one.
    var paths: [[String]] {
      (subcommands ?? []).filter { $0.commandName != "help" }.flatMap { command in
        ([[]] + command.paths).map { [command.commandName] + $0 }
      }
    }
  }

  private struct Dump: Decodable {
    var command: Command
  }

  @Test("The usage of each command begins with its own words, and no others")
  func usages() throws {
    let dump: String = try Program.run(["--experimental-dump-help"]).output
    let paths: [[String]] = try JSONDecoder().decode(Dump.self, from: Data(dump.utf8)).command.paths
    #expect(paths.contains(["check-config"]) && paths.contains(["entities", "list"]))
    for path in paths {
      let help: String = try Program.run(path + ["--help"]).output
      let usage: Substring? = help.split(separator: "\n").first { $0.hasPrefix("USAGE: ") }
      let words: [String] = (usage ?? "").split(separator: " ").dropFirst()
        .prefix { $0.first?.isLetter == true }.map(String.init)
      #expect(words == ["aloft-node"] + path, "\(usage ?? "no usage")")
    }
  }
}
