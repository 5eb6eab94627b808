import Foundation
import TestSupport

/// A run of `aloft-sim` with whole nodes, which gives each history a process of its own.
struct SimRun {
  let status: Int32
  let output: String

  init(_ arguments: String) throws {
    let scratch: URL = FileManager.default.temporaryDirectory.appending(path: "sim-\(UUID())")
    try FileManager.default.createDirectory(at: scratch, withIntermediateDirectories: true)
    defer { try? FileManager.default.removeItem(at: scratch) }
    let (process, pipe) = (Process(), Pipe())
    process.executableURL = productsUnderTest.appending(path: "aloft-sim")
    process.arguments = "--sessions 20 \(arguments)".split(separator: " ").map(String.init)
    process.environment = ProcessInfo.processInfo.environment.merging(["TMPDIR": scratch.path]) {
      $1
    }
    // A seeded trap would print its backtrace.
    (process.standardOutput, process.standardError) = (pipe, FileHandle.nullDevice)
    try process.run()
    let output: Data = pipe.fileHandleForReading.readDataToEndOfFile()
    process.waitUntilExit()
    status = process.terminationStatus
    self.output = String(decoding: output, as: UTF8.self)
  }

  /// A figure of the summary.
  subscript(name: String) -> UInt64 {
    let word: Substring? = output.split(whereSeparator: \.isWhitespace).last {
      $0.hasPrefix("\(name)=")
    }
    return word.flatMap { UInt64($0.dropFirst(name.count + 1)) } ?? 0
  }
}
