internal import AloftAtomics

/// The result of `body` if it returns within the limit, otherwise nil: it then continues, and its
/// result is dropped. For calls that depend on an event loop which may be blocked, or have ended.
package func soon<Value: Sendable>(
  _ limit: Duration, _ body: @escaping @Sendable () async -> Value
) async -> Value? {
  var tasks: [Task<Void, Never>] = []
  defer { for task in tasks { task.cancel() } }
  return await Promise<Value?>.value(ended: nil) { first in
    tasks = [
      Task { first.complete(await body()) },
      Task {
        // Cancelled when there is a result, so this has no effect then.
        try? await Alarms.sleep(for: limit)
        first.complete(nil)
      },
    ]
  }
}
