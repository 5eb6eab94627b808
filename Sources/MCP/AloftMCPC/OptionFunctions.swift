internal import AloftC
internal import AloftEngine
internal import AloftMCPCore
public import CAloft

// `aloft_mcp.h` is the manual of all of these.

// swift-format-ignore: AlwaysUseLowerCamelCase
@c @implementation
public func aloft_tools_set_state_key(
  _ tools: OpaquePointer!, _ key: UnsafeRawPointer!, _ length: Int
) -> Int32 {
  unsafe ToolsHandle.with(tools) { handle in
    try AloftError.check(length, 16...1_024, "length")
    handle.server.stateKey = unsafe Array(try readBytes(key, length, max: 1_024))
  }
}

// swift-format-ignore: AlwaysUseLowerCamelCase
@c @implementation
public func aloft_tools_listen_with_options(
  _ tools: OpaquePointer!, _ address: UnsafePointer<CChar>!,
  _ options: UnsafePointer<aloft_tools_listen_options>!
) -> Int32 {
  unsafe ToolsHandle.with(tools) { handle in
    let given = unsafe try read(options, or: aloft_tools_listen_options())
    let origins: [String] = unsafe try readList(given.origins, "origins") ?? []
    if let wrong = origins.first(where: { !$0.contains("://") || $0.hasSuffix("/") }) {
      throw AloftError(
        ALOFT_EINVAL, "an origin must be like \"https://example.com\", not '\(wrong.prefix(200))'")
    }
    let hosts: [String]? = unsafe try readList(given.hosts, "hosts")
    let (bytesMax, keepAlive) = unsafe (given.message_bytes_max, given.keep_alive_ms)
    let (sessionsMax, idle) = unsafe (given.sessions_max, given.session_idle_ms)
    var connections: ConnectionOptions = ConnectionOptions()
    connections.security = unsafe given.tls == nil ? nil : try SecurityHandle.of(given.tls).security
    try handle.listen(on: unsafe parseAddress(address), connections) { http in
      if http.sessions == nil, sessionsMax > 0 || idle > 0 {
        throw AloftError(ALOFT_EINVAL, "sessions_max and session_idle_ms need ALOFT_TOOLS_SESSIONS")
      }
      http.origins = Set(origins)
      http.hosts = hosts.map { Set($0.map { $0.lowercased() }) }
      if bytesMax > 0 { http.messageBytesMax = Int(bytesMax) }
      if keepAlive > 0 { http.keepAlive = .milliseconds(keepAlive) }
      if sessionsMax > 0 { http.sessions?.countMax = Int(sessionsMax) }
      if idle > 0 { http.sessions?.idleTimeout = .milliseconds(idle) }
    }
  }
}

/// - Parameter task: nil for a tool whose calls may not last.
func readToolOptions(
  _ source: UnsafePointer<aloft_tool_options>?, _ task: inout TaskOptions?
) throws(AloftError) -> ToolOptions {
  let given = unsafe try read(source, or: aloft_tool_options())
  let flags: UInt32 = unsafe given.flags
  try checkFlags(
    flags, ALOFT_TOOL_OPTION_IGNORE_UNKNOWN | ALOFT_TOOL_OPTION_REQUIRE_TASK, "ALOFT_TOOL_OPTION_*")
  let isRequired: Bool = Int(flags) & ALOFT_TOOL_OPTION_REQUIRE_TASK != 0
  let (limit, kept) = unsafe (given.time_limit_ms, given.kept_for_ms)
  let (poll, runs, lost) = unsafe (given.poll_interval_ms, given.runs_max, given.lost_runs_max)
  if task == nil, isRequired || max(limit, kept) > 0 || max(poll, runs, lost) > 0 {
    throw AloftError(
      ALOFT_EINVAL, "options of tasks need the flag ALOFT_TOOL_MAY_LAST or ALOFT_TOOL_RESUMABLE")
  }
  task?.isRequired = isRequired
  if limit > 0 { task?.timeLimit = .milliseconds(limit) }
  if kept > 0 { task?.keptFor = .milliseconds(kept) }
  if poll > 0 { task?.pollInterval = .milliseconds(poll) }
  if runs > 0 { task?.runsMax = Int(runs) }
  if lost > 0 { task?.lostRunsMax = Int(lost) }

  var options: ToolOptions = ToolOptions()
  options.title = unsafe try text(given.title, "title")
  options.ignoresUnknownArguments = Int(flags) & ALOFT_TOOL_OPTION_IGNORE_UNKNOWN != 0
  if let icon = unsafe try text(given.icon, "icon") { options.icons = [ToolIcon(icon)] }
  if unsafe given.meta != nil { options.meta = .text(unsafe try readObject(given.meta, "meta")) }
  if unsafe given.output_schema != nil {
    let schema: JSONText = unsafe try readObject(given.output_schema, "output_schema")
    guard schema["type"]?.string == "object" else {
      throw AloftError(ALOFT_EINVAL, "output_schema must have the member \"type\": \"object\"")
    }
    options.outputSchema = .text(schema)
  }
  return options
}
