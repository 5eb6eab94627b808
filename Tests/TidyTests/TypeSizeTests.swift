import Repository
import Testing

/// A type, with all of its extensions in its module, stays small enough to be understood.
struct TypeSizeTests {
  private static let linesMax: Int = 1_500

  /// Types with a limit of their own. A limit may only fall, and one above `linesMax` must be
  /// lowered when its type shrinks by more than `slackMax` lines.
  private static let limits: [String: Int] = [
    "AloftEngine.EventLoop": 1_200,
    "AloftLinks.LinkTable": 2_751,
    "AloftMembership.ClusterCore": 1_514,
    "AloftSession.SessionOwner": 1_959,
    "AloftSession.SessionStore": 2_577,
  ]
  private static let slackMax: Int = 100

  struct Size: Equatable {
    var lines: Int = 0
    var files: Set<String> = []
  }

  /// The name of the type that a line declares or extends at the top level of its file.
  private static func subject(of line: Substring) -> String? {
    let kinds: Set<Substring> = ["struct", "class", "enum", "actor", "extension"]
    guard let first = line.first, first.isLetter || first == "@" else { return nil }
    let words: [Substring] = line.split(separator: " ")
    guard let index: Int = words.firstIndex(where: kinds.contains), index + 1 < words.count,
      !words[..<index].contains("import")
    else { return nil }
    return String(words[index + 1].prefix { $0.isLetter || $0.isNumber || $0 == "_" || $0 == "." })
  }

  /// Measures each type from its first line to its closing brace, by "Module.Type".
  static func sizes(in files: [TextFile]) -> [String: Size] {
    var sizes: [String: Size] = [:]
    for file in files {
      let module: Substring = file.path.split(separator: "/")[2]
      for (start, line) in file.lines.enumerated() {
        guard let name: String = subject(of: line) else { continue }
        let end: Int =
          line.hasSuffix("}") ? start : file.lines[start...].firstIndex(of: "}") ?? start
        sizes["\(module).\(name)", default: Size()].lines += end - start + 1
        sizes["\(module).\(name)"]?.files.insert(file.path)
      }
    }
    return sizes
  }

  @Test("No type has more than 1,500 lines, except the listed ones, which may only shrink")
  func types() throws {
    let sizes = Self.sizes(in: try Checkout.current.files([".swift"], in: ["Sources"]))
    for (name, size) in sizes {
      let limit: Int = Self.limits[name] ?? Self.linesMax
      #expect(size.lines <= limit, "\(name) has \(size.lines) lines: extract a type from it")
    }
    for (name, limit) in Self.limits where limit > Self.linesMax {
      let lines: Int = sizes[name]?.lines ?? 0
      #expect(lines >= limit - Self.slackMax, "\(name) has only \(lines) lines: lower its limit")
    }
    #expect(try #require(sizes["AloftEngine.EventLoop"]).files.count <= 8)
  }

  @Test("The check adds up a type's extensions in its module, and nothing else")
  func seeded() {
    let files: [TextFile] = [
      TextFile(
        "Sources/F/A/A.swift", "import struct B.Ring\n\n@safe final class Ring<T> {\n  let a\n}\n"),
      TextFile(
        "Sources/F/A/B.swift",
        "extension Ring: Sendable {}\nextension Ring {\n  struct In {\n  }\n}\n"),
      TextFile("Sources/F/B/C.swift", "struct Ring {\n}\n"),
    ]
    #expect(Self.sizes(in: files).mapValues(\.lines) == ["A.Ring": 8, "B.Ring": 2])
  }
}
