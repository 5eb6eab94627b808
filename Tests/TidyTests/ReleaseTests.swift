import Foundation
import Repository
import Testing

/// "By version" is true: a release has the tag that SwiftPM looks for, and README says how to ask.
struct ReleaseTests {
  private static func git(_ words: String..., at folder: URL) throws -> String {
    try Tool.output(
      "git", ["-C", folder.path, "-c", "user.name=a", "-c", "user.email=a@b.test"] + words)
  }

  @Test("script/release makes the tag of the header's version, once, and of what is committed")
  func tag() throws {
    let checkout = Checkout.current
    let folder = FileManager.default.temporaryDirectory
      .appendingPathComponent("aloft-release-\(UUID().uuidString)")
    defer { try? FileManager.default.removeItem(at: folder) }
    let scripts = ["script/release", "script/parts/release-record"]
    for path in scripts + ["script/parts/version", "include/aloft/base.h"] {
      let copy = folder.appendingPathComponent(path)
      try FileManager.default.createDirectory(
        at: copy.deletingLastPathComponent(), withIntermediateDirectories: true)
      try FileManager.default.copyItem(
        at: checkout.root.appendingPathComponent(path), to: copy)
    }
    func release() -> Bool {
      let words = ["GIT_AUTHOR_NAME=a", "GIT_COMMITTER_NAME=a", "GIT_COMMITTER_EMAIL=a@b.test"]
      let script = folder.appendingPathComponent("script/release").path
      return (try? Tool.output("env", words + ["bash", script])) != nil
    }
    let header = try checkout.text("include/aloft/base.h").text
    let numbers = ["MAJOR", "MINOR", "PATCH"].map { name in
      header.components(separatedBy: "#define ALOFT_VERSION_\(name) ")[1].prefix(while: \.isNumber)
    }
    let version = numbers.joined(separator: ".")
    let log = folder.appendingPathComponent("CHANGELOG.md")
    try "## [Unreleased]\n".write(to: log, atomically: true, encoding: .utf8)
    _ = try Self.git("init", "-q", at: folder)
    _ = try Self.git("add", ".", at: folder)
    _ = try Self.git("commit", "-q", "-m", "a", at: folder)
    let passed = #"record=$(script/parts/release-record); install -D /dev/null "$record/whole""#
    _ = try Tool.output("env", ["-C", folder.path, "bash", "-ec", passed])
    #expect(!release(), "there is no section for the version")
    try "## [Unreleased]\n\n- Later.\n\n## [\(version)]\n"
      .write(to: log, atomically: true, encoding: .utf8)
    _ = try Self.git("commit", "-q", "-a", "-m", "later", at: folder)
    #expect(!release(), "there are changes since that version")
    try "## [Unreleased]\n\n## [\(version)]\n\n- A change.\n"
      .write(to: log, atomically: true, encoding: .utf8)
    #expect(!release(), "there is a change that is not committed")
    _ = try Self.git("commit", "-q", "-a", "-m", "b", at: folder)
    #expect(release())
    #expect(try Self.git("tag", at: folder) == "\(version)\n")
    #expect(!release(), "it is tagged already")
  }

  @Test("README has the lines by which a package depends on this one")
  func readme() throws {
    let text = try Checkout.current.text("README.md").text
    #expect(text.contains(".package(url: \"") && text.contains("branch: \"main\""))
    #expect(text.contains(".product(name: \"Aloft\", package: \"aloft\")"))
  }
}
