import Foundation
import Repository
import Testing

/// What users meet says what it is: the compiler's own list of public symbols is gone through.
struct PublicTests {
  /// A module's symbols, as `swift-symbolgraph-extract` writes them.
  struct Graph: Decodable {
    struct Symbol: Decodable {
      struct Identifier: Decodable { var precise: String }
      struct Comment: Decodable {}
      struct Location: Decodable {
        struct Position: Decodable { var line: Int }
        var uri: String
        var position: Position
      }

      var identifier: Identifier
      var pathComponents: [String]
      var docComment: Comment?
      /// None for what the compiler has made itself.
      var location: Location?
    }

    var symbols: [Symbol]
  }

  /// Public symbols without a comment. What explains itself needs none: an initializer without
  /// parameters, and what the language asks of a result builder by name.
  static func undocumented(_ graph: Graph) -> [Offence] {
    graph.symbols.compactMap { symbol in
      guard let location = symbol.location, symbol.docComment == nil,
        !symbol.identifier.precise.contains("::SYNTHESIZED::"),
        let name = symbol.pathComponents.last, name != "init()", !name.hasPrefix("build")
      else { return nil }
      let file = location.uri.components(separatedBy: "/Sources/").last ?? location.uri
      return Offence(
        place: "Sources/\(file):\(location.position.line + 1)",
        what: "\(symbol.pathComponents.joined(separator: ".")) is public, and without a comment")
    }
  }

  /// Where a compiler finds the modules of this build, and the C modules that they were built with.
  static var modulePlaces: [String] {
    let products = LinkageTests.products
    let sources = Checkout.current.root.appendingPathComponent("CSources")
    let system = "../../checkouts/swift-system/Sources/CSystem/include"
    let places =
      (["Modules", system] + ["Loop", "System", "Version"].map { "CAloft\($0).build" })
      .map { products.appendingPathComponent($0).path }
      + ["uv", "openssl", "zlib"].map { sources.appendingPathComponent($0).path }
    return places.flatMap { ["-I", $0] }
  }

  private static func graphs(of module: String) throws -> [Graph] {
    struct Info: Decodable {
      struct Target: Decodable { var unversionedTriple: String }
      var target: Target
    }
    let info = Data(try Tool.output("swiftc", ["-print-target-info"]).utf8)
    let target = try JSONDecoder().decode(Info.self, from: info).target.unversionedTriple
    let files = FileManager.default
    let out = files.temporaryDirectory.appendingPathComponent("aloft-symbols-\(UUID().uuidString)")
    try files.createDirectory(at: out, withIntermediateDirectories: true)
    defer { try? files.removeItem(at: out) }
    _ = try Tool.output(
      "swift-symbolgraph-extract",
      ["-module-name", module, "-minimum-access-level", "public", "-target", target]
        // With the types that it exports.
        + [
          "-experimental-allowed-reexported-modules="
            + "AloftAtomics,AloftClientCore,AloftCluster,AloftEngine,AloftSupervision"
        ]
        + ["-output-dir", out.path] + modulePlaces)
    return try files.contentsOfDirectory(at: out, includingPropertiesForKeys: nil)
      .map { try JSONDecoder().decode(Graph.self, from: Data(contentsOf: $0)) }
  }

  @Test(
    "Every public symbol of the Swift API says what it is",
    arguments: [
      "Aloft", "AloftConfiguration", "AloftDeflate", "AloftDistributed", "AloftHTTP",
      "AloftHTTPCodec", "AloftJSON", "AloftJWT", "AloftMCP", "AloftMCPCore", "AloftMCPHTTPTypes",
      "AloftMCPTelemetry", "AloftNode", "AloftNodeHTTP", "AloftNodeJSON", "AloftNodeMCP",
      "AloftOperations", "AloftRuntimeService", "AloftService", "AloftSession",
      "AloftSessionClient", "AloftTLS", "AloftTracing",
    ])
  func documented(module: String) throws {
    let graphs = try Self.graphs(of: module)
    #expect(graphs.contains { !$0.symbols.isEmpty })
    let offences = graphs.flatMap(Self.undocumented)
    #expect(offences.isEmpty, "\(offences.list)")
  }

  @Test("The compiler warns of eight bytes for each number of a literal")
  func literals() throws {
    let file = FileManager.default.temporaryDirectory
      .appendingPathComponent("aloft-literal-\(UUID().uuidString).swift")
    defer { try? FileManager.default.removeItem(at: file) }
    let words = ["-typecheck"] + Self.modulePlaces + [file.path]
    for (bytes, isTold) in [("[1, 2].span.bytes", true), ("[1, 2]", false)] {
      let text = "import Aloft\nfunc send(to box: Mailbox) { box.send(\(bytes)) }\n"
      try text.write(to: file, atomically: true, encoding: .utf8)
      let said = try Tool.output("sh", ["-c", "exec swiftc \"$@\" 2>&1", "sh"] + words)
      #expect(said.contains("eight bytes for each number") == isTold, "\(said)")
    }
  }

  @Test("The compiler refuses a flush without its form, and names both")
  func bareFlush() throws {
    let text: String = "import AloftNode\nfunc f(e: Entity) async throws { try await e.flush() }"
    let script: String = #"echo "$0" | swiftc -typecheck "$@" - 2>&1 || echo refused"#
    let said: String = try Tool.output("sh", ["-c", script, text] + Self.modulePlaces)
    for word in ["flush(.resumable)", "flush(.ending)", "refused"] {
      #expect(said.contains(word), "\(said)")
    }
  }

  @Test("The check sees a bare symbol, and passes over what the compiler has made")
  func seeded() throws {
    func symbol(_ name: String, _ rest: String) -> String {
      #"{"identifier": {"precise": "s:\#(name)"}, "pathComponents": ["A", "\#(name)"]\#(rest)}"#
    }
    let place = #", "location": {"uri": "file:///x/Sources/A/A.swift", "position": {"line": 6}}"#
    let comment = #", "docComment": {"lines": []}"#
    let symbols = [
      symbol("bare", place), symbol("told", place + comment), symbol("made", ""),
      symbol("init()", place), symbol("same::SYNTHESIZED::s:A", place),
    ]
    let text = #"{"symbols": [\#(symbols.joined(separator: ", "))]}"#
    let graph = try JSONDecoder().decode(Graph.self, from: Data(text.utf8))
    #expect(Self.undocumented(graph).map(\.place) == ["Sources/A/A.swift:7"])
  }
}
