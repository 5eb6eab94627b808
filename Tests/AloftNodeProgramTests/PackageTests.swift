import Foundation
import NodeSupport
import Testing

/// The Debian package, made of this build's program: what is in it, and that it can be used.
struct PackageTests {
  private static let root = URL(fileURLWithPath: #filePath)
    .deletingLastPathComponent().deletingLastPathComponent().deletingLastPathComponent()

  @discardableResult
  private static func run(_ words: String...) throws -> String {
    let process = Process()
    process.executableURL = URL(fileURLWithPath: "/usr/bin/env")
    process.arguments = words
    process.currentDirectoryURL = root
    let output = Pipe()
    process.standardOutput = output
    process.standardError = output
    try process.run()
    let text = String(
      decoding: output.fileHandleForReading.readDataToEndOfFile(), as: UTF8.self)
    process.waitUntilExit()
    guard process.terminationStatus == 0 else { throw NodeTestError("\(words): \(text)") }
    return text
  }

  @Test("A package has the program, its units and its options, and says what it needs")
  func package() throws {
    let place = try DataDirectories()
    let made = try Self.run(
      "script/package", "--program", NodeProgram.program.path, place["out"])
    let path = try #require(made.split(separator: "\n").last.map(String.init))
    let fields = try Self.run("dpkg-deb", "--field", path)
    #expect(fields.contains("Package: aloft-node\n"))
    for library in ["libuv1", "libssl3"] { #expect(fields.contains(library)) }

    let tree = place["tree"]
    try Self.run("dpkg-deb", "--extract", path, tree)
    for file in [
      "usr/bin/aloft-node", "lib/systemd/system/aloft-node.service",
      "lib/systemd/system/aloft-node-metrics.socket", "usr/share/doc/aloft-node/OPERATING.md",
    ] { #expect(FileManager.default.fileExists(atPath: "\(tree)/\(file)"), "\(file)") }

    // The options that it comes with are ones that the program knows, and its key isn't there.
    let conf = "\(tree)/usr/share/aloft-node/node.conf"
    let refusal = #expect(throws: NodeTestError.self) {
      try Self.run("\(tree)/usr/bin/aloft-node", "run", "--config", conf)
    }
    #expect(refusal?.text.contains("/etc/aloft-node/key can't be read") == true)
    for script in ["postinst", "prerm", "postrm"] {
      try Self.run("sh", "-n", "packaging/deb/\(script)")
    }
  }

  @Test("The C library is packed, and put in place where there is no Swift")
  func library() throws {
    let place = try DataDirectories()
    let tree = place["tree"]
    // Stands for what script/install has built, which takes minutes.
    try Self.run("mkdir", "-p", "\(tree)/lib")
    try Self.run("cp", "-r", "include", tree)
    try "int aloft_version(void) { return 1; }".write(
      toFile: place["a.c"], atomically: true, encoding: .utf8)
    try Self.run("cc", "-shared", "-o", "\(tree)/lib/libaloft.so.0.1.0", place["a.c"])
    let made = try Self.run("script/package", "--library", "--tree", tree, place["out"])
    let path = try #require(made.split(separator: "\n").last.map(String.init))
    let fields = try Self.run("dpkg-deb", "--field", path)
    #expect(fields.contains("Package: libaloft-dev\n") && fields.contains("libuv1-dev"))

    let prefix = place["prefix"]
    let plain = "PATH=/usr/bin:/bin"
    try Self.run("env", plain, "script/install", "--package", path, "--prefix", prefix)
    for file in ["include/aloft.h", "lib/libaloft.so.0.1.0"] {
      #expect(FileManager.default.fileExists(atPath: "\(prefix)/\(file)"), "\(file)")
    }
    // Who has nothing of what it needs is told so before anything is begun.
    let refusal = #expect(throws: NodeTestError.self) {
      try Self.run("env", plain, "script/install", "--prefix", "\(path)/aloft")
    }
    #expect(refusal?.text.contains("nothing was begun") == true)
    #expect(refusal?.text.contains("\(path)/aloft: this user can't write there") == true)
  }

  @Test("A stopped node stays stopped, whoever looks at it, and one that fails is tried for ever")
  func restarts() throws {
    let lines = try ["aloft-node.service", "aloft-node-metrics.socket"].map { unit in
      try String(
        contentsOf: Self.root.appendingPathComponent("packaging/deb/\(unit)"), encoding: .utf8
      ).split(separator: "\n")
    }
    // systemd.unit(5): without a limit there is no end of tries; the socket goes with the service,
    // and comes with it alone.
    for line in ["StartLimitIntervalSec=0", "Restart=on-failure"] {
      #expect(lines[0].contains(Substring(line)))
    }
    for line in ["StopPropagatedFrom=aloft-node.service", "WantedBy=aloft-node.service"] {
      #expect(lines[1].contains(Substring(line)))
    }
  }

  @Test(
    "systemd finds nothing wrong with the units",
    .enabled(if: FileManager.default.isExecutableFile(atPath: "/usr/bin/systemd-analyze")))
  func units() throws {
    let place = try DataDirectories()
    for unit in ["aloft-node.service", "aloft-node-metrics.socket"] {
      let text = try String(
        contentsOf: Self.root.appendingPathComponent("packaging/deb/\(unit)"), encoding: .utf8)
      // Where the program will be, something else is now.
      try text.replacingOccurrences(of: "/usr/bin/aloft-node", with: NodeProgram.program.path)
        .write(toFile: place[unit], atomically: true, encoding: .utf8)
    }
    let said = try Self.run(
      "systemd-analyze", "verify", place["aloft-node.service"], place["aloft-node-metrics.socket"])
    #expect(!said.contains("aloft-node"), "\(said)")
  }
}
