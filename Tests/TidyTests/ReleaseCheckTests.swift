import Foundation
import Repository
import Testing

/// The release check goes on where it stopped, and its record holds for one source alone.
struct ReleaseCheckTests {
  /// A repository with the real scripts of records and releases, and steps that take no time.
  final class Project {
    /// A step notes that it ran, and then does what the file of its name in `.git` says.
    static let steps: String = """
      #!/usr/bin/env bash
      source script/parts/steps
      act() { echo "$1" >>.git/ran && if [[ -e .git/$1 ]]; then source ".git/$1"; fi; }
      resume
      prepare 1 build act build
      step 1 first act first
      step 1 second act second
      run_lanes
      summarize
      record_whole
      """

    private let folder: URL = FileManager.default.temporaryDirectory
      .appending(path: "aloft-release-\(UUID().uuidString)")

    init() throws {
      try FileManager.default.createDirectory(at: folder, withIntermediateDirectories: true)
      try run(
        """
        git init -q && mkdir -p .ci Sources docs script/parts include/aloft
        for file in script/release script/parts/{jobs,linux-only,phases,release-record,steps} \
          script/parts/version include/aloft/base.h; do cp "$1/$file" "$file"; done
        echo "## [$(script/parts/version)]" >CHANGELOG.md && echo one >Sources/A.swift
        """)
      try Self.steps.write(to: folder.appending(path: ".ci/run"), atomically: true, encoding: .utf8)
      try commit(":")
    }

    deinit { try? FileManager.default.removeItem(at: folder) }

    @discardableResult
    func run(_ script: String) throws -> String {
      let names: [String] = ["AUTHOR", "COMMITTER"].flatMap {
        ["GIT_\($0)_NAME=a", "GIT_\($0)_EMAIL=a@b.test"]
      }
      let shell: [String] = ["bash", "-ec", script, "-", Checkout.current.root.path]
      return try Tool.output("env", ["-C", folder.path] + names + shell)
    }

    func commit(_ change: String) throws { try run("\(change); git add -A; git commit -qm a") }

    /// The steps that ran, and the verdict.
    func check() throws -> String {
      let verdict: String = "bash .ci/run &>.git/log && echo passed || echo failed"
      return try run(": >.git/ran; end=$(\(verdict)); echo -n $(<.git/ran) $end")
    }

    /// Takes the tag away again.
    var canBeReleased: Bool {
      (try? run("script/release 2>/dev/null; git tag -d $(script/parts/version)")) != nil
    }
  }

  @Test("A run that was interrupted or failed goes on with the steps that haven't passed")
  func resumes() throws {
    let project = try Project()
    #expect(!project.canBeReleased)
    try project.run("echo 'exit 143' >.git/second")
    #expect(try project.check() == "build first second failed")
    try project.run("echo false >.git/second")
    #expect(try project.check() == "build second failed")
    #expect(!project.canBeReleased)
    try project.run("rm .git/second")
    #expect(try project.check() == "build second passed")
    #expect(try project.run("cat .git/log").contains("second: UNSTEADY"))
    #expect(project.canBeReleased)
  }

  @Test("A pass holds through a change of documents, but of no source, test or list of steps")
  func exact() throws {
    let project = try Project()
    #expect(try project.check() == "build first second passed")
    try project.commit("echo more >docs/a.png; echo more >README.md")
    #expect(project.canBeReleased)
    try project.commit("echo >>.ci/run")
    #expect(!project.canBeReleased)
    #expect(try project.check() == "build first second passed")
    #expect(project.canBeReleased)
    try project.commit("mkdir Tests; echo one >Tests/A.swift")
    #expect(!project.canBeReleased)

    // What passed with a file that isn't committed says nothing about the commit.
    try project.commit("echo two >Sources/A.swift")
    try project.run("echo three >Sources/B.swift")
    #expect(try project.check() == "build first second passed")
    try project.run("rm Sources/B.swift")
    #expect(!project.canBeReleased)
  }

  @Test(
    "No step counts after a failed build, or an edit during the run",
    arguments: ["false", "echo two >Sources/A.swift"])
  func unprepared(build: String) throws {
    let project = try Project()
    try project.run("echo '\(build)' >.git/build")
    #expect(try project.check() == "build first second failed")
    try project.run("rm .git/build; git checkout -q Sources")
    #expect(!project.canBeReleased)
    #expect(try project.check() == "build first second passed")
  }
}
