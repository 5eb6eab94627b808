internal import Synchronization

extension ToolServer {
  /// Code around a tool. `next` runs the tool, and throws what that throws.
  public typealias Middleware =
    @Sendable (_ call: ToolCall, _ next: @Sendable () async throws -> ToolResult) async throws ->
    ToolResult

  /// Wraps each run of each tool, in the process where it runs. What is added first is outermost.
  ///
  /// ```swift
  /// server.addMiddleware { call, next in
  ///   do { return try await next() } catch is DatabaseError { return .failure("try again later") }
  /// }
  /// ```
  /// `next` throws ``ToolCall/InputRequired`` when a question ends the run: that is no failure.
  public func addMiddleware(_ middleware: @escaping Middleware) {
    hooks.change { $0.middleware.append(middleware) }
  }

  /// Reports errors that tools, middleware, resources, prompts and completions throw, and arguments
  /// that don't fit (``ArgumentError``); not cancellations. It gets each error whole, which clients
  /// don't. `report` runs on any thread, and must not block.
  /// It also hears of a nonblocking tool that holds its event loop (``BlockedLoop``).
  public func onError(_ report: @escaping @Sendable (ToolCall, any Error) -> Void) {
    hooks.change { $0.reports.append(report) }
  }
}

/// What a program has put around its server's calls.
final class Hooks: Sendable {
  struct State {
    var middleware: [ToolServer.Middleware] = []
    var reports: [@Sendable (ToolCall, any Error) -> Void] = []
  }

  private let state: ReadMostly<State> = ReadMostly(State())
  /// Spares the calls of most servers the lock.
  private let isUsed: Atomic<Bool> = Atomic(false)

  var hasMiddleware: Bool {
    isUsed.load(ordering: .acquiring) && state.read { !$0.middleware.isEmpty }
  }

  var isEmpty: Bool { !isUsed.load(ordering: .acquiring) }

  var hasReports: Bool { state.read { !$0.reports.isEmpty } }

  func change(_ body: (inout State) -> Void) {
    state.change(body)
    isUsed.store(true, ordering: .releasing)
  }

  func report(_ error: any Error, of call: ToolCall) {
    if error is CancellationError || error is ToolCall.InputRequired { return }
    for report in state.read({ $0.reports }) { report(call, error) }
  }

  func wrap(_ tool: @escaping Tool.Run) -> Tool.Run {
    guard isUsed.load(ordering: .acquiring) else { return tool }
    let all: State = state.read { $0 }
    var run: Tool.Run = tool
    // Innermost, for the errors that middleware hides from clients, too.
    if !all.reports.isEmpty {
      run = { call in
        do { return try await tool(call) } catch {
          self.report(error, of: call)
          throw error
        }
      }
    }
    for middleware in all.middleware.reversed() {
      run =
        all.reports.isEmpty
        ? { @Sendable [inner = run] call in try await middleware(call) { try await inner(call) } }
        : reportingErrors(of: middleware, around: run)
    }
    return run
  }

  /// An error of the type that `inner` has thrown is taken for that one, which is reported already.
  private func reportingErrors(
    of middleware: @escaping ToolServer.Middleware, around inner: @escaping Tool.Run
  ) -> Tool.Run {
    { call in
      let passed: Mutex<ObjectIdentifier?> = Mutex(nil)
      do {
        return try await middleware(call) {
          do { return try await inner(call) } catch {
            passed.withLock { $0 = ObjectIdentifier(type(of: error)) }
            throw error
          }
        }
      } catch {
        let isNew: Bool = passed.withLock { $0 != ObjectIdentifier(type(of: error)) }
        if isNew { self.report(error, of: call) }
        throw error
      }
    }
  }
}
