import Glibc
import InstructionMarks

/// Runs one operation 10,000 times between two marks, for `script/measure instructions` to count:
/// what it costs one thread, whatever the machine and its load.
///
///     instruction-probe CASE
@main
struct InstructionProbe {
  static let warm = 2_000
  static let counted = 10_000

  /// Not asynchronous: Valgrind 3.19 crashes where the main thread is given to Dispatch.
  static func main() {
    let isDone = Flag()
    Task.detached {
      do {
        try await run(CommandLine.arguments.dropFirst().first)
      } catch {
        fatalError("\(error)")
      }
      isDone.set()
    }
    isDone.wait()
  }

  private static func run(_ name: String?) async throws {
    switch name {
    case "look-up": try await HandleLookups.run()
    case "order": try await HandleLookups.run(looking: false)
    case "hop": try await MailboxHops.run()
    case "lease": try await PoolLeases.run()
    case "leases": try await PoolLeases.run(inArray: true)
    case "message": try await ServedMessages.run()
    case "tool": try await ToolCalls.run(Array(CommandLine.arguments.dropFirst(2)))
    default:
      print("usage: instruction-probe look-up | order | hop | lease[s] | message | tool [WORD ...]")
      exit(64)
    }
  }
}

/// Counts on the thread that calls it: those behind the first ones. In memory of its own, for Swift
/// checks each access to a property of an object.
struct Marks {
  private let left: UnsafeMutablePointer<Int>

  init() {
    left = .allocate(capacity: 1)
    left.initialize(to: InstructionProbe.warm)
  }

  /// - Returns: Whether all have been counted.
  func next() -> Bool {
    left.pointee -= 1
    if left.pointee == 0 || left.pointee == -InstructionProbe.counted { instruction_marks_toggle() }
    return left.pointee == -InstructionProbe.counted
  }
}
