import AloftMCP

// Tools whose calls may become tasks.

struct Greeting: ToolArguments {
  @ToolArgument("Whom to greet") var name: String
}

struct Computation: ToolArguments {
  @ToolArgument("How long it takes") var seconds = 1.0
  @ToolArgument("What it is called") var label = "computation"
}

struct File: ToolArguments {
  @ToolArgument("The file to delete") var filename: String
}

struct Confirmation: ToolArguments {
  @ToolArgument("Whether to go on") var confirm: Bool
}

struct Name: ToolArguments {
  @ToolArgument("A name") var name: String
}

func addTasks(to server: ToolServer) throws {
  server.addTool("greet", "Answers at once") { (given: Greeting, _) in "Hello, \(given.name)!" }
  server.addTool("slow_compute", "Takes some seconds, unless it is cancelled", task: .init()) {
    (given: Computation, call) in
    try await Task.sleep(for: .seconds(min(max(given.seconds, 0), 3_600)))
    return "\(given.label) is done"
  }
  var required = TaskOptions()
  required.isRequired = true
  server.addTool("failing_job", "Runs as a task alone, and fails", task: required) {
    (_: NoArguments, _) in ToolResult.failure("This job always fails")
  }
  server.addTool("protocol_error_job", "Ends with a JSON-RPC error", task: .init()) {
    (_: NoArguments, _) -> String in
    throw ProtocolError(code: -32603, message: "This job ends with an error of the protocol")
  }
  server.addTool("confirm_delete", "Asks before it deletes a file", task: .init()) {
    (file: File, call) in
    let answer = try await call.ask("Delete \(file.filename)?", for: Confirmation.self)
    return answer?.confirm == true ? "Deleted \(file.filename)" : "Kept \(file.filename)"
  }
  server.addTool("multi_input", "Asks twice at the same time", task: .init()) {
    (_: NoArguments, call) in
    async let first = call.ask("The first name?", for: Name.self)
    async let second = call.ask("The second name?", for: Name.self)
    return "\(try await first?.name ?? "nobody"), \(try await second?.name ?? "nobody")"
  }
  // A client without a handshake is asked by a result before there is a task.
  let question = form("Who begins it?", ["name": ["type": "string"]], required: ["name"])
  var options = ToolOptions()
  options.beforeTask = { call in _ = try await call.answer("user_name", question) }
  try server.addTool(
    "test_tool_with_task", "Asks before it becomes a task",
    schema: ["type": "object", "properties": [:]], task: .init(), options: options
  ) { _, call in
    let answer = try call.answers().first { $0.name == "user_name" }?.value
    return ToolResult([.text("Done for \(answer?["content"]?["name"]?.string ?? "nobody")")])
  }
}
