import Aloft
import BenchSupport

extension Runtime {
  /// Starts a runtime in the bench's own process. Scenarios fill mailboxes and kill workers on
  /// purpose, so the runtime's lines about that go to `Warnings`.
  package static func measured(_ options: Options) throws -> Runtime {
    var options: Options = options
    options.onUncaughtError = { Warnings.write("aloft: \($0)\n".utf8) }
    let runtime = try Runtime(options)
    runtime.logLimits { Warnings.write("aloft: \($0)\n".utf8) }
    runtime.logShutdown { Warnings.write("aloft: \($0)\n".utf8) }
    return runtime
  }
}
