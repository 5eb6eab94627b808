internal import Aloft

/// The functions of a tool that know its types, in one object that a call's task can capture.
final class ToolBody<Arguments: Sendable, Value>: Sendable {
  typealias Read = @Sendable (JSONText) throws(ArgumentError) -> Arguments
  typealias Run = @Sendable (Arguments, ToolCall) async throws -> Value
  typealias Encode = @Sendable (Value) throws -> ToolResult

  private let read: Read
  private let readRequest: @Sendable (Request) throws(ArgumentError) -> Arguments
  private let coercion: ArgumentCoercion
  private let run: Run
  private let result: Encode

  init(
    _ reader: ArgumentsReader<Arguments>, _ coercion: ArgumentCoercion, run: @escaping Run,
    result: @escaping Encode
  ) {
    read = reader.read
    if let readScanned = reader.readScanned {
      readRequest = readScanned
    } else {
      readRequest = { request throws(ArgumentError) in try reader.read(request.arguments) }
    }
    self.coercion = coercion
    self.run = run
    self.result = result
  }

  /// Reads them as they are, and only if that fails, corrected.
  @inline(__always)
  func arguments(of request: Request) throws(ArgumentError) -> Arguments {
    do { return try readRequest(request) } catch {
      return try coercion.readCorrected(request.arguments, after: error, by: read)
    }
  }

  /// See ``Tool/Start``.
  func start(_ call: ToolCall, on loop: EventLoop) throws(ProtocolError) {
    let client: ToolClient = call.client
    let given: Arguments
    do { given = try arguments(of: call.request) } catch { return client.refuse(call, error) }
    guard let key = try client.admit(call.progress, for: call.request, isCounted: true) else {
      return
    }
    let executor = LoopCallExecutor(for: call.request, of: client.server, on: loop)
    let task = Task(executorPreference: executor) { [given = consume given] in
      do {
        call.client.finish(call, key, .success(try self.result(await self.run(given, call))))
      } catch {
        call.client.finish(call, key, .failure(error))
      }
    }
    call.progress.run(in: task)
    executor.start()
  }
}
