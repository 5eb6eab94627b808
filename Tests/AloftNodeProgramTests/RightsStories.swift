import Foundation
import NodeSupport
import Testing

/// What a node leaves on its machine is its user's alone, however it was started and whatever a
/// mount or a backup has made of it.
@Suite(.serialized, .timeLimit(.minutes(3)))
struct RightsStories {
  private static func start(_ files: NodeFiles, umask: String) throws -> Process {
    let process = Process()
    process.executableURL = URL(fileURLWithPath: "/bin/sh")
    process.arguments =
      [
        "-c", "umask \(umask) && exec \"$0\" \"$@\"", NodeProgram.program.path, "run", "--name",
        "a",
      ]
      + ["--data", files.data("a"), "--key-file", files.keyPath, "--listen", "127.0.0.1:0"]
      + ["--control", files.control("a"), "--timing", "relaxed"]
    process.standardOutput = FileHandle.nullDevice
    process.standardError = FileHandle.nullDevice
    try process.run()
    return process
  }

  /// Paths that others than the owner have any right to.
  private static func open(_ paths: [String]) -> [String] {
    paths.filter { path in
      var status = stat()
      // A file that was being written may have its final name by now.
      guard lstat(path, &status) == 0 else { return !path.hasSuffix(".new") }
      return status.st_mode & 0o077 != 0
    }
  }

  @Test(
    "Files, directories and the control socket are the owner's alone, whatever the umask",
    arguments: ["000", "022", "077"])
  func rights(umask: String) async throws {
    let files = try NodeFiles()
    let (data, control) = (files.data("a"), files.control("a"))
    for isSecond in [false, true] {
      let process = try Self.start(files, umask: umask)
      defer { if process.isRunning { kill(process.processIdentifier, SIGKILL) } }
      try await eventually("it is a member") {
        (try? Program.run(["status", "--control", control]).output.contains("member yes")) == true
      }
      let inside = try FileManager.default.subpathsOfDirectory(atPath: data)
      #expect(inside.contains("identity") && inside.contains("log"))
      let top = isSecond ? ["identity", "contacts", "log"] : inside
      let paths = top.filter(inside.contains).map { "\(data)/\($0)" } + [data, control]
      #expect(Self.open(paths) == [])
      kill(process.processIdentifier, SIGTERM)
      process.waitUntilExit()
      // As who restores a volume leaves it: put right at the next start.
      for name in ["identity", "log"] { chmod("\(data)/\(name)", 0o777) }
    }
  }
}
