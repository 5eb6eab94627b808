// These have a name of their own: a synchronous overload of `addTool` would be chosen for existing
// closures that block.
extension ToolServer {
  /// Adds a tool that neither blocks nor computes for long. It runs on the event loop that has read
  /// its request, without a task, and to its end even if the client cancels the call.
  ///
  /// ```swift
  /// server.addNonblockingTool("add", "Adds two numbers.") { (sum: Sum, _) in sum.a + sum.b }
  /// ```
  /// Middleware runs there, too, in a task. A tool that holds its loop is reported as
  /// ``BlockedLoop``. A request that arrives on no loop, as over stdio, is run on a tool thread.
  ///
  /// - Parameters:
  ///   - name: 1 to 128 letters, digits and `_`, `-`, `.`.
  ///   - about: what the tool does and when to use it: the model chooses by this text.
  ///   - hints: what the tool may do, for clients that ask their user before a call.
  ///   - options: title, output schema, scopes and more.
  ///   - run: the tool. Its arguments, results and errors are as with `addTool`.
  public func addNonblockingTool<Arguments: Decodable & Sendable, Result: Encodable & Sendable>(
    _ name: String, _ about: String, hints: ToolHints = ToolHints(),
    options: ToolOptions = ToolOptions(),
    run: @escaping @Sendable (Arguments, ToolCall) throws -> Result
  ) {
    let result: @Sendable (Result) throws -> ToolResult = options.resultEncoder()
    addSynchronous(name, about, hints, options) { try result(run($0, $1)) }
  }

  /// The same for a tool that makes its result by itself.
  public func addNonblockingTool<Arguments: Decodable & Sendable>(
    _ name: String, _ about: String, hints: ToolHints = ToolHints(),
    options: ToolOptions = ToolOptions(),
    run: @escaping @Sendable (Arguments, ToolCall) throws -> ToolResult
  ) {
    addSynchronous(name, about, hints, options, run)
  }

  /// The same for a tool that returns nothing.
  public func addNonblockingTool<Arguments: Decodable & Sendable>(
    _ name: String, _ about: String, hints: ToolHints = ToolHints(),
    options: ToolOptions = ToolOptions(),
    run: @escaping @Sendable (Arguments, ToolCall) throws -> Void
  ) {
    addSynchronous(name, about, hints, options) { (arguments: Arguments, call) in
      try run(arguments, call)
      return ToolResult([])
    }
  }

  /// Adds a tool that may suspend, but never blocks. Its task runs on the event loop that has read
  /// its request, as do its child tasks, and is cancelled when the client cancels the call.
  public func addNonblockingTool<Arguments: Decodable & Sendable, Result: Encodable & Sendable>(
    _ name: String, _ about: String, hints: ToolHints = ToolHints(),
    options: ToolOptions = ToolOptions(),
    run: @escaping @Sendable (Arguments, ToolCall) async throws -> Result
  ) {
    add(
      name, about, hints, nil, options, ArgumentsReader(), run, isNonblocking: true,
      result: options.resultEncoder())
  }

  /// The same for a tool that makes its result by itself.
  public func addNonblockingTool<Arguments: Decodable & Sendable>(
    _ name: String, _ about: String, hints: ToolHints = ToolHints(),
    options: ToolOptions = ToolOptions(),
    run: @escaping @Sendable (Arguments, ToolCall) async throws -> ToolResult
  ) {
    add(name, about, hints, nil, options, ArgumentsReader(), run, isNonblocking: true) { $0 }
  }

  /// The same for a tool that returns nothing.
  public func addNonblockingTool<Arguments: Decodable & Sendable>(
    _ name: String, _ about: String, hints: ToolHints = ToolHints(),
    options: ToolOptions = ToolOptions(),
    run: @escaping @Sendable (Arguments, ToolCall) async throws -> Void
  ) {
    add(name, about, hints, nil, options, ArgumentsReader(), run, isNonblocking: true) {
      ToolResult([])
    }
  }

  private func addSynchronous<Arguments: Decodable & Sendable>(
    _ name: String, _ about: String, _ hints: ToolHints, _ options: ToolOptions,
    _ run: @escaping @Sendable (Arguments, ToolCall) throws -> ToolResult
  ) {
    add(
      name, about, hints, nil, options, ArgumentsReader<Arguments>(), run, isNonblocking: true,
      synchronous: run, result: { $0 })
  }
}
