import AloftAtomics
import Foundation
import Testing

/// Swift's internals are used with the compilers that they were tested with, and only then.
struct TaskAPITests {
  /// From the variable of this run, so a build that has ignored it fails.
  private static var wantsPublicCalls: Bool {
    #if compiler(>=6.4)
      true
    #else
      ProcessInfo.processInfo.environment["ALOFT_PUBLIC_TASK_API"] == "1"
    #endif
  }

  @Test("The program contains the calls of Swift's internals exactly if it is meant to")
  func symbols() throws {
    let file = URL(fileURLWithPath: "/proc/self/exe")
    let program = try Data(contentsOf: file, options: .alwaysMapped)
    for verb in ["add", "remove"] {
      // Put together here, so that this test's own text doesn't count.
      let name: String = ["aloft_", verb, "cancellation", "handler"].joined(separator: "_")
      let isLinked: Bool = program.range(of: Data(name.utf8)) != nil
      #expect(isLinked != Self.wantsPublicCalls)
    }
  }

  @Test("A task's flag is read where Swift sets it", arguments: [TaskPriority.high, .background])
  func cancellation(priority: TaskPriority) async {
    let seen: [Bool] = await Task(priority: priority) {
      let before: Bool = await withTaskCancellationHandler {
        CurrentTask.isCancelled
      } onCancel: {
      }
      withUnsafeCurrentTask { $0?.cancel() }
      return [before, CurrentTask.isCancelled]
    }.value
    #expect(seen == [false, true])
  }

  @Test("A task is named by its address only if internals are used")
  func identity() async {
    let hash: Int? = withUnsafeCurrentTask { $0?.hashValue }
    #expect((CurrentTask.address == hash.map { UInt(bitPattern: $0) | 1 }) == Self.wantsPublicCalls)
  }
}
