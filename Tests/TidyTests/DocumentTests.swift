import Foundation
import Repository
import Testing

/// Documents tell the truth where a machine can know it: their examples are files that are
/// compiled, their links lead somewhere, and no suite is forgotten.
struct DocumentTests {
  /// The fenced blocks of a language.
  static func blocks(_ language: String, in file: TextFile) -> [String] {
    var found: [String] = []
    var block: [Substring]?
    for line in file.lines {
      if line == "```" + language {
        block = []
      } else if line == "```", let lines = block {
        found.append(lines.joined(separator: "\n") + "\n")
        block = nil
      } else {
        block?.append(line)
      }
    }
    return found
  }

  /// Targets of `[text](target)` that are meant to lie in the checkout.
  static func links(in file: TextFile) -> [String] {
    file.text.components(separatedBy: "](").dropFirst().compactMap { part in
      let target = part.prefix { $0 != ")" && $0 != "#" && $0 != "\n" }
      return target.isEmpty || target.contains("://") ? nil : String(target)
    }
  }

  /// Paths in code voice, `Sources/...` for example. One with NAME in it is the reader's to choose.
  static func paths(in file: TextFile) -> [String] {
    let folders = [
      "Sources/", "CSources/", "Tests/", "Benchmarks/", "include/", "docs/", "script/",
    ]
    return file.text.components(separatedBy: "`").filter { path in
      folders.contains { path.hasPrefix($0) && path.count > $0.count }
        && !path.contains { " *\n<{".contains($0) }
        && !path.contains("NAME")
    }
  }

  /// Whether the file has these lines, however deep they stand there.
  static func isPart(_ code: String, of file: TextFile) -> Bool {
    let lines = code.split(separator: "\n", omittingEmptySubsequences: false).dropLast()
    guard let first = lines.first else { return true }
    guard lines.allSatisfy({ file.text.has(String($0)) }) else { return false }
    return file.lines.indices.contains { start in
      let there = file.lines[start...].prefix(lines.count)
      let indent = there[start].indent - first.indent
      guard there.count == lines.count, indent >= 0 else { return false }
      return zip(lines, there).allSatisfy { $0 == ($1.isEmpty ? $1 : $1.dropFirst(indent)) }
    }
  }

  static func broken(_ file: TextFile, exists: (String) -> Bool) -> [Offence] {
    let folder = file.path.split(separator: "/").dropLast().joined(separator: "/")
    return links(in: file).compactMap { link in
      let path = URL(fileURLWithPath: "/\(folder)/\(link)").standardizedFileURL.path
      guard !exists(String(path.dropFirst())) else { return nil }
      return Offence(place: file.path, what: "\(link) leads nowhere")
    }
  }

  @Test(
    "The examples of the manual are the files that are compiled",
    arguments: [
      ("docs/start/SWIFT.md", "Benchmarks/Examples/example-notes/NotesService.swift"),
      ("docs/guides/MCP.md", "Tests/ToolAuthorTests/Tutorial/OrderService.swift"),
      ("docs/guides/MCP.md", "Tests/ToolAuthorTests/Tutorial/OrderTests.swift"),
      ("docs/guides/MCP.md", "Benchmarks/Examples/example-tools/Orders.swift"),
      ("docs/guides/MCP.md", hummingbirdTools + "AccessToken.swift"),
      ("docs/guides/LOGINS.md", "Tests/AloftNodeSessionTests/LoginSample.swift"),
      ("docs/guides/LOGINS.md", "Tests/AloftNodeSessionTests/PasswordSample.swift"),
      ("docs/guides/MCP.md", "Tests/AloftMCPTests/JWTSample.swift"),
    ])
  func examples(document: String, path: String) throws {
    let example = try Checkout.current.text(path).text
    let language = path.hasSuffix(".c") ? "c" : "swift"
    let blocks = Self.blocks(language, in: try Checkout.current.text(document))
    #expect(blocks.contains(example), "\(document) has no block with the text of \(path)")
  }

  @Test(
    "The samples that tests and examples run are still those of the guides",
    arguments: [
      ("BACKPRESSURE", 1), ("CONNECTIONS", 3), ("MAILBOXES", 1), ("SESSIONS", 1), ("SHUTDOWN", 4),
      ("THREADS", 2), ("TUNING", 5), ("WORKERS", 2),
    ])
  func guides(page: String, samplesMin: Int) throws {
    let compiled = try Checkout.current.files([".swift"], in: ["Benchmarks", "Tests"])
    let guide = try Checkout.current.text("docs/guides/\(page).md")
    let others: [String] = Self.blocks("swift", in: guide).filter { block in
      !compiled.contains { Self.isPart(block, of: $0) }
    }
    let count: Int = Self.blocks("swift", in: guide).count - others.count
    #expect(count >= samplesMin, "no file has these samples of \(page).md:\n\(others)")
  }

  @Test("Every sample of DocC's pages is a part of a file that is compiled")
  func samples() throws {
    let compiled = try Checkout.current.files([".swift"], in: ["Benchmarks", "Tests"])
    for page in try Checkout.current.files([".md"], in: ["Sources"]) {
      // A manifest is for a package of the reader's own.
      for block in Self.blocks("swift", in: page) where !block.hasPrefix("// swift-tools-version") {
        #expect(compiled.contains { Self.isPart(block, of: $0) }, "\(page.path):\n\(block)")
      }
    }
  }

  @Test("DocC finds an end for each link of its pages and of the comments")
  func docc() throws {
    let out = FileManager.default.temporaryDirectory
      .appendingPathComponent("aloft-docs-\(UUID().uuidString)")
    defer { try? FileManager.default.removeItem(at: out) }
    let script = Checkout.current.root.appendingPathComponent("script/docs").path
    let modules = LinkageTests.products.appendingPathComponent("Modules").path
    _ = try Tool.output(script, ["--modules", modules, out.path])
    for module in ["aloft", "aloftnode"] {
      let landing = out.appendingPathComponent("data/documentation/\(module).json")
      #expect(FileManager.default.fileExists(atPath: landing.path))
    }
  }

  @Test("Links between documents lead somewhere")
  func links() throws {
    let offences = try Checkout.current.files([".md"])
      .flatMap { Self.broken($0, exists: Checkout.current.exists) }
    #expect(offences.isEmpty, "\(offences.list)")
  }

  @Test("Files that documents name are where they say")
  func files() throws {
    let offences = try Checkout.current.files([".md"]).flatMap { file in
      Self.paths(in: file).filter { !Checkout.current.exists($0) }
        .map { Offence(place: file.path, what: "there is no \($0)") }
    }
    #expect(offences.isEmpty, "\(offences.list)")
  }

  @Test("docs/internals/TESTING.md tells of every suite")
  func suites() throws {
    let text = try Checkout.current.text("docs/internals/TESTING.md").text
    let suites = Set(
      Checkout.current.paths.compactMap { path -> String? in
        let folders = path.split(separator: "/")
        return folders[0] == "Tests" && folders[1].hasSuffix("Tests") ? String(folders[1]) : nil
      })
    for suite in suites { #expect(text.contains(suite)) }
  }

  @Test("CHANGELOG.md has a place for what is not released")
  func changelog() throws {
    #expect(try Checkout.current.text("CHANGELOG.md").lines.contains("## [Unreleased]"))
  }

  @Test("The checks read blocks and links as they are written")
  func seeded() {
    let text = TextFile(
      "docs/A.md",
      "```swift\na\n```\n[b](B.md#c) [d](../D.md) [e](https://e.test/)\n```c\nf\n```\n")
    #expect(Self.blocks("swift", in: text) == ["a\n"])
    #expect(Self.blocks("c", in: text) == ["f\n"])
    #expect(Self.isPart("a\n\n  b\n", of: TextFile("x", "c\n  a\n\n    b\n")))
    #expect(!Self.isPart("a\nb\n", of: TextFile("x", "  a\n    b\n")))
    #expect(Self.links(in: text) == ["B.md", "../D.md"])
    let named = TextFile("a.md", "`Sources/A.swift`, `Sources/NAME.swift` and `script/x --y`")
    #expect(Self.paths(in: named) == ["Sources/A.swift"])
    #expect(Self.broken(text) { $0 == "docs/B.md" }.map(\.what) == ["../D.md leads nowhere"])
  }
}

private let hummingbirdTools: String =
  "Benchmarks/Examples/example-hummingbird-tools/Sources/example-hummingbird-tools/"
