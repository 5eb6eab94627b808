import AloftSystem

/// A program that ends with a sentence, not with a stack trace, when an error isn't caught: a port
/// that is taken is no fault of the code.
///
/// ```swift
/// @main
/// struct Server: AsyncProgram {
///   static func run() async throws { … }
/// }
/// ```
public protocol AsyncProgram {
  /// The program. An error that it throws is written to standard error, and the exit status is 1.
  static func run() async throws
}

extension AsyncProgram {
  /// Called at the start, through `@main`.
  public static func main() async {
    do {
      try await run()
    } catch {
      var line = "Error: \(error)".escapedForLog(bytesMax: .max) + "\n"
      line.withUTF8 { _ = unsafe write(STDERR_FILENO, $0.baseAddress, $0.count) }
      exit(EXIT_FAILURE)
    }
  }
}
