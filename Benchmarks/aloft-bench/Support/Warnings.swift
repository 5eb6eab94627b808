import Foundation
import Synchronization

/// The diagnostics of the runtimes and child processes that are under test.
package enum Warnings {
  /// Whether they go to standard error. A child that fails has its last lines printed anyway.
  package static let areShown = Atomic<Bool>(true)

  /// Writes text to standard error if warnings are shown.
  package static func write(_ bytes: some Sequence<UInt8>) {
    guard areShown.load(ordering: .relaxed) else { return }
    try? FileHandle.standardError.write(contentsOf: Data(bytes))
  }
}
