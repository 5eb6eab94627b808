import Foundation
import Testing

/// The headers alone: every dialect takes them, and the library exports what they declare.
package struct HeaderTests {
  static let include = Workbench.root.appendingPathComponent("include")
  /// aloft.h and its parts, each of which can be included by itself, and that of HTTP.
  static let headers = ["aloft.h", "aloft_http.h"] + parts
  /// What the libraries with encryption and with nodes have beyond those.
  package static let tlsHeaders = ["aloft_tls.h"]
  package static let nodeHeaders = [
    "aloft_entities.h", "aloft_node.h", "aloft_sessions.h", "aloft_topics.h",
  ]
  /// The same of the library with tools for agents.
  package static let toolHeaders = ["aloft_mcp.h"]
  /// That of the library which has tools and nodes.
  package static let toolNodeHeaders = ["aloft_node_mcp.h"]
  static let parts = FileManager.default.enumerator(atPath: include.path + "/aloft")!
    .map { "aloft/\($0)" }.sorted()

  /// Compiler, language, dialect.
  static let dialects: [(tool: String, language: String, standard: String)] = [
    ("gcc", "c", "c99"), ("gcc", "c", "c11"), ("clang", "c", "c99"), ("clang", "c", "c17"),
    ("clang++", "c++", "c++17"), ("clang++", "c++", "c++20"), ("g++", "c++", "c++17"),
  ]

  @Test("Each dialect takes each header without a warning", arguments: dialects.indices)
  func compiles(index: Int) throws {
    let (tool, language, standard) = Self.dialects[index]
    let suffix = language == "c" ? "c" : "cc"
    let headers =
      Self.headers + Self.tlsHeaders + Self.nodeHeaders + Self.toolHeaders + Self.toolNodeHeaders
    let files = try headers.map { header in
      let line = "#include \"\(header)\"\n"
      let name = header.replacingOccurrences(of: "/", with: "-").dropLast(2)
      return try Workbench.write(
        line + line + "int main(void) { return ALOFT_OK; }\n",
        to: "header-\(name)-\(tool)-\(standard).\(suffix)")
    }
    try Workbench.run(
      tool,
      ["-std=\(standard)", "-fsyntax-only", "-I", Self.include.path] + Workbench.warnings
        + files.map(\.path))
  }

  /// Names of functions that a header declares.
  static func declared(_ text: String) -> Set<String> {
    Set(
      text.split(separator: "\n").filter { $0.hasPrefix("ALOFT_EXPORT") }.compactMap { line in
        guard let bracket = line.firstIndex(of: "(") else { return nil }
        return line[..<bracket].split { " *".contains($0) }.last.map(String.init)
      })
  }

  /// Public functions among what `nm -D` lists: those with two underscores are the library's own.
  static func exported(_ output: String) -> Set<String> {
    Set(
      output.split(separator: "\n").compactMap { line in
        guard let name = line.split(separator: " ").last, name.hasPrefix("aloft_"),
          !name.hasPrefix("aloft__")
        else { return nil }
        return String(name)
      })
  }

  @Test("aloft.h includes every part")
  func whole() throws {
    let text = try String(
      contentsOf: Self.include.appendingPathComponent("aloft.h"), encoding: .utf8)
    #expect(Self.parts.count > 2)
    for part in Self.parts { #expect(text.contains("#include \"\(part)\"\n")) }
  }

  @Test(
    "Each library exports every function of its headers, and no other",
    arguments: [(Workbench.library, []), (Workbench.tlsLibrary, tlsHeaders)])
  func symbols(library: URL, headers: [String]) throws {
    try Self.expectExports(of: library, beyondRuntime: headers)
  }

  // A function that is declared and not implemented is not diagnosed by the compiler.
  package static func expectExports(of library: URL, beyondRuntime more: [String]) throws {
    let declared = try (headers + more).reduce(into: Set<String>()) { all, header in
      let file = Self.include.appendingPathComponent(header)
      all.formUnion(Self.declared(try String(contentsOf: file, encoding: .utf8)))
    }
    let exported = Self.exported(try Workbench.run("nm", ["-D", "--defined-only", library.path]))
    #expect(declared.count > 30)
    #expect(declared.subtracting(exported).isEmpty, "declared, and not there")
    #expect(exported.subtracting(declared).isEmpty, "there, and not declared")
  }

  /// Names in a linker's version script: what programs were linked with.
  static func listed(_ text: String) -> Set<String> {
    Set(
      text.split(separator: "\n").compactMap { line in
        let words = line.split { " ;".contains($0) }
        return words.count == 1 && words[0].hasPrefix("aloft_") ? String(words[0]) : nil
      })
  }

  @Test(
    "The lists of what the libraries export are the headers' functions",
    arguments: [
      ("aloft.map", headers), ("aloft_tls.map", tlsHeaders), ("aloft_node.map", nodeHeaders),
      ("aloft_mcp.map", toolHeaders), ("aloft_node_mcp.map", toolNodeHeaders),
    ])
  func lists(map: String, headers: [String]) throws {
    let declared = try headers.reduce(into: Set<String>()) { all, header in
      let file = Self.include.appendingPathComponent(header)
      all.formUnion(Self.declared(try String(contentsOf: file, encoding: .utf8)))
    }
    let file = Workbench.root.appendingPathComponent("CSources/abi/\(map)")
    let listed = Self.listed(try String(contentsOf: file, encoding: .utf8))
    #expect(declared == listed, "a new function goes to the end of \(map), and none is taken away")
  }

  @Test("What encryption and nodes need is the need of their libraries alone")
  func needs() throws {
    let plain = try Workbench.run("readelf", ["-d", Workbench.library.path])
    let tls = try Workbench.run("readelf", ["-d", Workbench.tlsLibrary.path])
    for need in ["libcrypto", "libssl"] {
      #expect(!plain.contains(need), "\(need)")
      #expect(tls.contains(need), "\(need)")
    }
  }

  @Test("The check reads declarations and symbols as they are written")
  func seeded() {
    let text = """
      ALOFT_EXPORT int aloft_one(void);
      ALOFT_EXPORT const char *aloft_two(int code,
                                         int other);
      typedef void (*aloft_three)(int status);
      """
    #expect(Self.declared(text) == ["aloft_one", "aloft_two"])
    let listing = "00a T aloft_one\n00b T aloft__hidden\n00c T $s6AloftC\n00d D aloft_two\n"
    #expect(Self.exported(listing) == ["aloft_one", "aloft_two"])
  }
}
