import AloftOperations

/// The answer to `entities list`. The node sends it piece by piece in no order, and the command
/// collects and sorts it. So a list that breaks off is never printed, and a slow reader costs the
/// node nothing.
struct EntityList {
  /// About as many as fill a pipe.
  private static let entriesPerWrite: Int = 1_024

  private var entries: [(kind: String, name: String)] = []

  init(_ request: ControlRequest) throws {
    try request.readLines { line in
      let kind: ArraySlice<UInt8> = line.prefix { $0 != UInt8(ascii: " ") }
      entries.append((Self.name(kind), Self.name(line.dropFirst(kind.count + 1))))
    }
    entries.sort(by: <)
  }

  private static func name(_ word: ArraySlice<UInt8>) -> String {
    Terminal.name(ofArgument: String(decoding: word, as: UTF8.self))
  }

  static func line(kind: String, name: String) -> String {
    "\(Terminal.argument(kind)) \(Terminal.argument(name))\n"
  }

  func printLines() throws { try print(separator: "", Self.line) }

  func printJSON() throws {
    try CommandOutput.write("[")
    try print(separator: ",") {
      JSONOutput.object([("kind", .text($0)), ("name", .text($1))]).description
    }
    try CommandOutput.say("]")
  }

  private func print(separator: String, _ text: (String, String) -> String) throws {
    for start in stride(from: 0, to: entries.count, by: Self.entriesPerWrite) {
      let texts: [String] = entries[start...].prefix(Self.entriesPerWrite).map(text)
      try CommandOutput.write((start == 0 ? "" : separator) + texts.joined(separator: separator))
    }
  }
}
