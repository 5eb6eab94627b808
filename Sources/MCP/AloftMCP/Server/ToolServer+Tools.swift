internal import Synchronization

extension ToolServer {
  /// Adds a tool whose arguments are any `Decodable` structure, or that has options.
  ///
  /// - Parameters:
  ///   - name: 1 to 128 letters, digits and `_`, `-`, `.`.
  ///   - about: what the tool does and when to use it: the model chooses by this text.
  ///   - hints: what the tool may do, for clients that ask their user before a call.
  ///   - task: lets calls go on without their client.
  ///   - options: title, output schema, scopes and more.
  ///   - run: the tool. It may block.
  @_disfavoredOverload
  public func addTool<Arguments: Decodable & Sendable, Result: Encodable & Sendable>(
    _ name: String, _ about: String, hints: ToolHints = ToolHints(), task: TaskOptions? = nil,
    options: ToolOptions = ToolOptions(),
    run: @escaping @Sendable (Arguments, ToolCall) async throws -> Result
  ) {
    add(name, about, hints, task, options, ArgumentsReader(), run, result: options.resultEncoder())
  }

  /// The same for a tool that makes its result by itself.
  @_disfavoredOverload
  public func addTool<Arguments: Decodable & Sendable>(
    _ name: String, _ about: String, hints: ToolHints = ToolHints(), task: TaskOptions? = nil,
    options: ToolOptions = ToolOptions(),
    run: @escaping @Sendable (Arguments, ToolCall) async throws -> ToolResult
  ) {
    add(name, about, hints, task, options, ArgumentsReader<Arguments>(), run) { $0 }
  }

  /// The same for a tool that returns nothing. Its result has no content.
  @_disfavoredOverload
  public func addTool<Arguments: Decodable & Sendable>(
    _ name: String, _ about: String, hints: ToolHints = ToolHints(), task: TaskOptions? = nil,
    options: ToolOptions = ToolOptions(),
    run: @escaping @Sendable (Arguments, ToolCall) async throws -> Void
  ) {
    add(name, about, hints, task, options, ArgumentsReader<Arguments>(), run) { ToolResult([]) }
  }

  /// Adds a tool from a JSON Schema (2020-12) that is known at run time. `run` gets arguments that
  /// have been checked against it.
  ///
  /// - Throws: if the name or the schema is invalid, or the schema has what can't be checked:
  ///   `unevaluatedProperties`, `unevaluatedItems`, or references other than JSON pointers.
  public func addTool(
    _ name: String, _ about: String, schema: JSON, hints: ToolHints = ToolHints(),
    task: TaskOptions? = nil, options: ToolOptions = ToolOptions(),
    run: @escaping @Sendable (JSONText, ToolCall) async throws -> ToolResult
  ) throws(ArgumentError) {
    guard Self.isToolName(name) else { throw ArgumentError("\(Self.toolNames), not '\(name)'") }
    let validator: SchemaValidator = try SchemaValidator(schema)
    guard validator.root["type"]?.string == "object" else {
      throw ArgumentError("the schema of '\(name)' must have the member \"type\": \"object\"")
    }
    addTool(
      name, about, schema: schema, hints: hints, task: task, options: options,
      check: { given throws(ArgumentError) in try validator.check(given) }, run: run)
  }

  /// Adds a tool whose arguments `check` looks at.
  package func addTool(
    _ name: String, _ about: String, schema: JSON, hints: ToolHints = ToolHints(),
    task: TaskOptions? = nil, options: ToolOptions = ToolOptions(),
    check: @escaping @Sendable (JSONText) throws(ArgumentError) -> Void,
    run: @escaping @Sendable (JSONText, ToolCall) async throws -> ToolResult
  ) {
    add(name, about, hints, task, options, ArgumentsReader(schema, check: check), run) { $0 }
  }

  /// - Parameter result: makes the result of what `run` returns.
  func add<Arguments, Value>(
    _ name: String, _ about: String, _ hints: ToolHints, _ task: TaskOptions?,
    _ options: ToolOptions, _ reader: ArgumentsReader<Arguments>,
    _ run: @escaping @Sendable (Arguments, ToolCall) async throws -> Value,
    isNonblocking: Bool = false,
    synchronous: (@Sendable (Arguments, ToolCall) throws -> ToolResult)? = nil,
    result: @escaping @Sendable (Value) throws -> ToolResult
  ) {
    precondition(Self.isToolName(name), "\(Self.toolNames): '\(name)'")
    let mirrored: [MirroredArgument] =
      (try? JSONScanner.check(reader.schema.bytes)).map { MirroredArgument.all(in: $0) } ?? []
    if !mirrored.isEmpty {
      hasMirroredArguments.store(true, ordering: .relaxed)
      endpointVersion.add(1, ordering: .releasing)
    }
    let drops: Bool = options.ignoresUnknownArguments
    let coercion = ArgumentCoercion(reader.schema, dropsUnknown: drops, dropsEmpty: drops)
    let body = ToolBody(reader, coercion, run: run, result: result)
    var direct: Tool.SynchronousRun?
    if let synchronous {
      direct = { call throws(ArgumentError) in
        let arguments: Arguments = try body.arguments(of: call.request)
        do { return .success(try synchronous(arguments, call)) } catch { return .failure(error) }
      }
    }
    let start: Tool.Start = { call, loop throws(ProtocolError) in try body.start(call, on: loop) }
    let tool: Tool = Tool(
      name: name, about: about, schema: reader.schema, hints: hints, task: task, options: options,
      mirrored: mirrored, start: isNonblocking ? start : nil, synchronous: direct
    ) { [hooks] request throws(ArgumentError) in
      let arguments: Arguments = try body.arguments(of: request)
      let wrapped: Tool.Run = hooks.wrap { call in try result(await run(arguments, call)) }
      if task == nil { return wrapped }
      // Whoever keeps the task begins it on threads that mustn't be blocked.
      return { call in
        try await withTaskExecutorPreference(CallExecutor.shared) { try await wrapped(call) }
      }
    }
    change(.tools) { $0.put(tool) }
  }
}
