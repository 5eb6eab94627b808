internal import AloftEngine
internal import AloftSystem

/// Blocks the thread until `body` has returned.
func waitFor<Value: Sendable>(_ body: @escaping @Sendable () async throws -> Value) throws -> Value
{
  try AloftEngine.EventLoop.checkMayBlock()
  let future = Future<Result<Value, any Error>>()
  Task.detached {
    do { future.set(.success(try await body())) } catch { future.set(.failure(error)) }
  }
  return try future.wait().get()
}
