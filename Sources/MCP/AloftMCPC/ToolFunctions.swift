internal import AloftC
internal import AloftEngine
internal import AloftMCPCore
public import CAloft

// `aloft_mcp.h` is the manual of all of these.

@c @implementation
public func aloft_tools_create(
  _ name: UnsafePointer<CChar>!, _ version: UnsafePointer<CChar>!,
  _ options: UnsafePointer<aloft_tools_options>!, _ tools: UnsafeMutablePointer<OpaquePointer?>!
) -> Int32 {
  completing {
    let name = unsafe try givenText(name, "name")
    let version = unsafe try givenText(version, "version")
    let given = unsafe try read(options, or: aloft_tools_options())
    let (flags, threads) = unsafe (given.flags, given.threads_max)
    try checkFlags(flags, ALOFT_TOOLS_SESSIONS, "ALOFT_TOOLS_SESSIONS")
    guard threads <= 10_000 else {
      throw AloftError(ALOFT_EINVAL, "threads_max must be at most 10000, not \(threads)")
    }
    guard let tools = unsafe tools else { throw AloftError.null("tools") }
    let instructions = unsafe try text(given.instructions, "instructions")
    var http = ToolServer.HTTPOptions()
    if flags != 0 { http.sessions = ToolServer.SessionOptions() }
    let server = ToolServer(named: name, version: version, instructions: instructions)
    let handle = ToolsHandle(server, http, threadsMax: threads == 0 ? 64 : Int(threads))
    unsafe tools.pointee = handle.handOut()
  }
}

@c @implementation
public func aloft_tools_add(
  _ tools: OpaquePointer!, _ tool: UnsafePointer<aloft_tool>!
) -> Int32 {
  unsafe addTool(tools, tool, nil)
}

@c @implementation
public func aloft_tools_add_with_options(
  _ tools: OpaquePointer!, _ tool: UnsafePointer<aloft_tool>!,
  _ options: UnsafePointer<aloft_tool_options>!
) -> Int32 {
  unsafe addTool(tools, tool, options)
}

private func addTool(
  _ tools: OpaquePointer?, _ tool: UnsafePointer<aloft_tool>?,
  _ more: UnsafePointer<aloft_tool_options>?
) -> Int32 {
  unsafe ToolsHandle.with(tools) { handle in
    let given = unsafe try read(required: tool, "tool", or: aloft_tool())
    let name = unsafe try givenText(given.name, "name")
    guard ToolServer.isToolName(name) else {
      throw AloftError(ALOFT_EINVAL, "\(ToolServer.toolNames), not '\(name.prefix(200))'")
    }
    let about = unsafe try givenText(given.about, "about")
    let flags = unsafe given.flags
    var (hints, task) = try readFlags(flags)
    let options: ToolOptions = unsafe try readToolOptions(more, &task)
    let functions = unsafe try readFunctions(
      given.on_call, "on_call", given.on_cancel, given.context)
    let (schema, arguments) = unsafe try readArguments(given)
    // The server corrects only what it has refused, and with an own schema it refuses little.
    let drops: Bool = options.ignoresUnknownArguments
    let coercion: ArgumentCoercion? =
      arguments == nil ? ArgumentCoercion(schema, dropsUnknown: drops, dropsEmpty: drops) : nil
    handle.server.addTool(name, about, schema: schema, hints: hints, task: task, options: options) {
      given throws(ArgumentError) in
      if let arguments { return try arguments.check(given) }
      if given.kind != .object { throw ArgumentError("must be an object") }
      try coercion?.checkMembers(coercion?.coerce(given) ?? given)
    } run: { [threads = handle.threads] given, call in
      let arguments: JSONText = coercion?.coerce(given) ?? given
      let answer = try await OpenCall.run(functions, arguments, for: .tool(call), on: threads)
      return ToolResult(answer.parts.map(\.content), structured: answer.structured)
    }
  }
}

@c @implementation
public func aloft_tools_remove(_ tools: OpaquePointer!, _ name: UnsafePointer<CChar>!) -> Int32 {
  unsafe ToolsHandle.with(tools) { handle in
    let name = unsafe try givenText(name, "name")
    guard handle.server.hasTool(name) else {
      throw AloftError(ALOFT_ENOENT, "there is no tool '\(name.prefix(200))'")
    }
    handle.server.removeTool(name)
  }
}

@c @implementation
public func aloft_tools_listen(
  _ tools: OpaquePointer!, _ address: UnsafePointer<CChar>!
) -> Int32 {
  unsafe ToolsHandle.with(tools) { handle in
    try handle.listen(on: unsafe parseAddress(address))
  }
}

@c @implementation
public func aloft_tools_address(
  _ tools: OpaquePointer!, _ text: UnsafeMutablePointer<CChar>!, _ size: Int
) -> Int32 {
  unsafe ToolsHandle.with(tools) { handle in
    guard let address = handle.address else {
      throw AloftError(ALOFT_ENOENT, "the server doesn't listen: call aloft_tools_listen first")
    }
    unsafe try copy(address.description, to: text, size)
  }
}

@c @implementation
public func aloft_tools_serve_standard_streams(_ tools: OpaquePointer!) -> Int32 {
  unsafe ToolsHandle.with(tools) { try $0.serveStandardStreams() }
}

@c @implementation
public func aloft_tools_finish(_ tools: OpaquePointer!, _ timeout_ms: UInt32) -> Int32 {
  unsafe ToolsHandle.with(tools) { handle in
    let limit = Duration.milliseconds(timeout_ms)
    guard try waitFor({ [server = handle.server] in await server.finishTasks(within: limit) })
    else {
      throw AloftError(ALOFT_ETIMEDOUT, "some calls have not ended within \(limit)")
    }
  }
}

@c @implementation
public func aloft_tools_destroy(_ tools: OpaquePointer!) -> Int32 {
  unsafe ToolsHandle.with(tools) { try $0.destroy() }
}

// MARK: Options

func readFunctions(
  _ onCall: aloft_on_tool_call?, _ name: StaticString, _ onCancel: aloft_on_tool_call?,
  _ context: UnsafeMutableRawPointer?
) throws(AloftError) -> OpenCall.Functions {
  guard let onCall = unsafe onCall else { throw AloftError.null(name) }
  return unsafe OpenCall.Functions(onCall: onCall, onCancel: onCancel, context: context)
}

func checkFlags(
  _ flags: UInt32, _ known: Int, _ names: StaticString
) throws(AloftError) {
  guard Int(flags) & ~known == 0 else {
    throw AloftError(ALOFT_EINVAL, "flags has an unknown bit, \(flags): use \(names)")
  }
}

private func readFlags(
  _ flags: UInt32
) throws(AloftError) -> (hints: ToolHints, task: TaskOptions?) {
  let all =
    ALOFT_TOOL_READ_ONLY | ALOFT_TOOL_NOT_DESTRUCTIVE | ALOFT_TOOL_IDEMPOTENT
    | ALOFT_TOOL_MAY_LAST | ALOFT_TOOL_RESUMABLE
  try checkFlags(
    flags, all,
    """
    ALOFT_TOOL_READ_ONLY, ALOFT_TOOL_NOT_DESTRUCTIVE, ALOFT_TOOL_IDEMPOTENT, ALOFT_TOOL_MAY_LAST, \
    ALOFT_TOOL_RESUMABLE
    """)
  func has(_ flag: Int) -> Bool { Int(flags) & flag != 0 }
  let hints = ToolHints(
    readOnly: has(ALOFT_TOOL_READ_ONLY) ? true : nil,
    destructive: has(ALOFT_TOOL_NOT_DESTRUCTIVE) ? false : nil,
    idempotent: has(ALOFT_TOOL_IDEMPOTENT) ? true : nil)
  var task = TaskOptions()
  task.isResumable = has(ALOFT_TOOL_RESUMABLE)
  return (hints, has(ALOFT_TOOL_MAY_LAST | ALOFT_TOOL_RESUMABLE) ? task : nil)
}

/// The schema of a tool's arguments, and what checks them; nil if the tool does.
private func readArguments(
  _ tool: aloft_tool
) throws(AloftError) -> (schema: JSON, arguments: ArgumentList?) {
  if unsafe tool.schema != nil {
    guard unsafe tool.arguments == nil else {
      throw AloftError(ALOFT_EINVAL, "a tool has either arguments or a schema")
    }
    let schema = unsafe try readObject(tool.schema, "schema")
    guard schema["type"]?.string == "object" else {
      throw AloftError(ALOFT_EINVAL, "schema must have the member \"type\": \"object\"")
    }
    return (.text(schema), nil)
  }
  var list = ArgumentList()
  var next = unsafe tool.arguments
  while let one = unsafe next, let start = unsafe one.pointee.name {
    let name = unsafe try givenText(start, "name")
    let about = unsafe try givenText(one.pointee.about, "about")
    try list.add(name, about, kind: unsafe one.pointee.kind)
    unsafe next = one + 1
  }
  return (list.schema, list)
}

extension ArgumentList {
  mutating func add(
    _ name: String, _ about: String, kind: UInt64
  ) throws(AloftError) {
    let isOptional = kind & UInt64(ALOFT_ARGUMENT_OPTIONAL) != 0
    switch Int(clamping: kind & ~UInt64(ALOFT_ARGUMENT_OPTIONAL)) {
    case ALOFT_ARGUMENT_STRING: add(name, about, as: String.self, isOptional: isOptional)
    case ALOFT_ARGUMENT_INTEGER: add(name, about, as: Int.self, isOptional: isOptional)
    case ALOFT_ARGUMENT_NUMBER: add(name, about, as: Double.self, isOptional: isOptional)
    case ALOFT_ARGUMENT_BOOLEAN: add(name, about, as: Bool.self, isOptional: isOptional)
    case ALOFT_ARGUMENT_JSON: add(name, about, as: JSONText.self, isOptional: isOptional)
    default:
      throw AloftError(
        ALOFT_EINVAL, "the kind of argument '\(name)' must be one of ALOFT_ARGUMENT_*, not \(kind)")
    }
  }
}
