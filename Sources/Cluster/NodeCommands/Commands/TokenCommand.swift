import AloftSystem
import AloftNode
import ArgumentParser

/// Makes a token for a client of sessions.
struct TokenCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "token",
    abstract: "Prints an access token for a session client.")

  @Option(help: "Grants access to this principal's sessions.") var principal: String?
  @Option(help: "Grants access to all principals with this prefix, such as login/.")
  var prefix: String?
  @Option(help: "Signs the token with the first key in this file.") var keyFile: String
  @Option(
    help: "Sets the token's lifetime, such as 3600 or 12h. Default: as long as the key is in use.")
  var seconds: String?

  func validate() throws {
    if (principal == nil) == (prefix == nil) {
      throw ValidationError("Give either --principal or --prefix.")
    }
  }

  func run() throws {
    let limit = try seconds.map { text in
      guard let limit = Written.duration(text, unit: .seconds(1)), limit >= .seconds(1) else {
        throw UserError(
          "seconds must be at least 1, or a time such as 12h, not `\(text)`; without it the token "
            + "is valid as long as its key")
      }
      return limit
    }
    let secrets = try Secrets(keyFile: keyFile, certificates: [])
    let key = try secrets.keys()[0]
    for doubt in secrets.doubts { Output.error.say("Note: \(doubt)") }
    do {
      try CommandOutput.say(
        prefix.map { try Node.clientToken(forPrefix: $0, validFor: limit, key: key) }
          ?? Node.clientToken(for: principal ?? "", validFor: limit, key: key))
    } catch {
      throw UserError("\(error)")
    }
  }
}
