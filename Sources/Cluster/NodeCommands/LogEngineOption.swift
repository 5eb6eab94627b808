import AloftSystem
import ArgumentParser

/// The option `--log-engine`, which has one value.
enum LogEngineOption {
  static let only: String = "aloft"
  static var help: ArgumentHelp { "Names the log's engine, which must be aloft." }

  /// Refuses any other engine.
  static func check(_ given: String) throws {
    guard PlainText.Line.trimmed(given).lowercased() != only else { return }
    throw UserError(
      "log-engine must be aloft, not `\(given)`: remove the option. If the cluster ran libraft, "
        + "stop all its nodes, and run `aloft-node convert-log --data DIRECTORY` for each")
  }
}
