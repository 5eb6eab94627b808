import AloftMCP

// Tools that say something before they answer, and changes of the lists.

func addEvents(to server: ToolServer) {
  server.addTool(
    "test_tool_with_logging", "Tests tool that emits log messages during execution"
  ) { (_: NoArguments, call) in
    for step in ["started", "processing data", "completed"] {
      call.log(.info, "Tool execution \(step)")
      try await Task.sleep(for: .milliseconds(50))
    }
    return "Tool with logging executed successfully"
  }
  server.addTool("test_logging_tool", "Logs once, for clients that ask for it") {
    (_: NoArguments, call) in
    call.log(.info, "a message")
    return "It has logged"
  }
  server.addTool("test_tool_with_progress", "Tests tool that reports progress notifications") {
    (_: NoArguments, call) in
    for percent in [0.0, 50, 100] {
      call.report(percent, of: 100, "Completed step \(Int(percent)) of 100")
      try await Task.sleep(for: .milliseconds(50))
    }
    return "Tool with progress executed successfully"
  }
  server.addTool(
    "test_reconnection", "Tests SSE polling by closing stream mid-call (SEP-1699)"
  ) { (_: NoArguments, call) in
    call.releaseConnection()
    try await Task.sleep(for: .milliseconds(100))
    return "Reconnection test completed successfully. If you received this, the client properly "
      + "reconnected after stream closure."
  }
  server.addTool(
    "test_trigger_tool_change",
    "Mutates the tool list and announces it to subscriptions/listen streams (SEP-2575)"
  ) { [unowned server] (_: NoArguments, _) in
    // Once more takes it away again.
    if server.hasTool("test_dynamic_tool") {
      server.removeTool("test_dynamic_tool")
      return "test_dynamic_tool is gone"
    }
    server.addTool("test_dynamic_tool", "Is there by turns") { (_: NoArguments, _) in "here" }
    return "test_dynamic_tool is there"
  }
  server.addTool(
    "test_trigger_prompt_change",
    "Mutates the prompt list and announces it to subscriptions/listen streams (SEP-2575)"
  ) { [unowned server] (_: NoArguments, _) in
    if server.hasPrompt("test_dynamic_prompt") {
      server.removePrompt("test_dynamic_prompt")
      return "test_dynamic_prompt is gone"
    }
    server.addPrompt("test_dynamic_prompt", "Is there by turns") { (_: NoArguments) in
      [.user("here")]
    }
    return "test_dynamic_prompt is there"
  }
}
