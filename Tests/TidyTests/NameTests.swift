import Repository
import Testing

/// A type has a name of its own, so that a search for it finds one place.
struct NameTests {
  /// Names that two modules declare on purpose.
  private static let shared: [String: String] = [
    "AloftError": "the engine exports it to modules that import the engine alone",
    // `Aloft` shows a small value or a protocol in front of the engine's class.
    "ConnectionHandler": "protocol and class",
    "EventLoop": "value and class",
    "MailboxHandler": "protocol and class",
    "ProcessWorker": "value and class",
    "QueueFeed": "public object and the engine's part",
    "Supervisor": "public object and the engine's part",
  ]

  /// The type that a line declares at the top of a file.
  private static func declared(_ line: Substring) -> String? {
    let kinds: Set<Substring> = ["struct", "class", "enum", "protocol", "actor", "typealias"]
    guard let first = line.first, first.isLetter || first == "@" else { return nil }
    let words = line.split(separator: " ")
    guard let at = words.firstIndex(where: kinds.contains), at + 1 < words.count,
      !words[..<at].contains(where: { $0 == "private" || $0 == "import" || $0 == "extension" })
    else { return nil }
    return String(words[at + 1].prefix { $0.isLetter || $0.isNumber || $0 == "_" })
  }

  /// The names that more than one module declares, without a reason above.
  static func repeated(in files: [TextFile]) -> [String] {
    var modules: [String: Set<Substring>] = [:]
    for file in files {
      let module = file.path.split(separator: "/")[2]
      for name in file.lines.compactMap(declared) { modules[name, default: []].insert(module) }
    }
    return modules.filter { $0.value.count > 1 && shared[$0.key] == nil }.keys.sorted()
  }

  @Test("No type name is declared in two modules without a reason")
  func names() throws {
    let repeated = Self.repeated(in: try Checkout.current.files([".swift"], in: ["Sources"]))
    #expect(repeated.isEmpty, "\(repeated)")
  }

  @Test("The check sees a repeated name, and no extension, import or private type")
  func seeded() {
    let first = TextFile("Sources/F/A/A.swift", "public struct Ring<Core> {\n}\nclass Other {}\n")
    let again = TextFile("Sources/F/B/A.swift", "final class Ring: Sendable {}\n")
    let fine = TextFile(
      "Sources/F/B/B.swift",
      "import struct A.Other\nprivate struct Other {}\nextension Other {}\n")
    #expect(Self.repeated(in: [first, again]) == ["Ring"])
    #expect(Self.repeated(in: [first, fine]) == [])
  }
}
