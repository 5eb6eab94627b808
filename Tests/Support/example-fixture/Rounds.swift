import AloftMCP

// Tools for clients without a handshake, which are asked by a result and then call again.

private let name = form(
  "What is your name?", ["name": ["type": "string"]], required: ["name"])
private let colour = form(
  "What is your favourite colour?", ["colour": ["type": "string"]], required: ["colour"])
private let capital = prompt("What is the capital of France?")
private let roots = InputRequest("roots/list")

private func text(_ answer: JSONText?, _ field: String) -> String {
  answer?["content"]?[field]?.string ?? "unknown"
}

private func folders(_ answer: JSONText?) -> String {
  let all = answer?["roots"]?.elements.compactMap { $0["uri"]?.string } ?? []
  return all.isEmpty ? "none" : all.joined(separator: ", ")
}

func addRounds(to server: ToolServer) {
  /// Adds a tool that has no arguments and asks its client.
  func add(
    _ suffix: String, _ about: String,
    _ run: @escaping @Sendable (ToolCall) async throws -> String
  ) {
    server.addTool("test_input_required_result_\(suffix)", about) { (_: NoArguments, call) in
      try await run(call)
    }
  }
  add("elicitation", "Tests InputRequiredResult with a single elicitation request") { call in
    "Hello, \(text(try await call.answer("user_name", name), "name"))!"
  }
  add("sampling", "Tests InputRequiredResult with a single sampling request") { call in
    "The model says: \(text(try await call.answer("capital_question", capital), "text"))"
  }
  add("list_roots", "Tests InputRequiredResult with a single roots/list request") { call in
    "The client's roots: \(folders(try await call.answer("client_roots", roots)))"
  }
  let about = "Tests requestState round-tripping in the InputRequiredResult flow"
  add("request_state", about) { call in
    "state-ok: \(text(try await call.answer("user_name", name), "name"))"
  }
  add(
    "multiple_inputs",
    "Tests InputRequiredResult carrying elicitation, sampling and roots requests together"
  ) { call in
    let all = try await call.request([
      ("user_name", name), ("capital_question", capital), ("client_roots", roots),
    ])
    return "Hello, \(text(all["user_name"], "name")). The model says: "
      + "\(text(all["capital_question"], "text")). Roots: \(folders(all["client_roots"]))"
  }
  add(
    "multi_round", "Tests a three-round InputRequiredResult flow with evolving requestState"
  ) { call in
    let name = text(try await call.answer("step1", name), "name")
    return "\(name) likes \(text(try await call.answer("step2", colour), "colour"))"
  }
  add(
    "tampered_state",
    "Tests that the server rejects a tampered requestState echo."
  ) { call in "Hello, \(text(try await call.answer("user_name", name), "name"))!" }
  add(
    "capabilities",
    "Tests that inputRequests only include methods the client declared support for"
  ) { call in
    let all = [("user_name", name), ("capital_question", capital), ("client_roots", roots)]
    let able = all.filter { call.capabilities?[$0.1.capability] != nil }
    let answers = try await call.request(able)
    return "asked for \(able.map(\.0).filter { answers[$0] != nil }.joined(separator: ", "))"
  }
  server.addTool("test_streaming_elicitation", "Asks on no stream, but by its result") {
    (_: NoArguments, call) in "Hello, \(text(try await call.answer("user_name", name), "name"))!"
  }
  server.addTool(
    "test_missing_capability",
    "Tests that a missing client capability (sampling) is an error of the protocol"
  ) { (_: NoArguments, call) in
    guard call.capabilities?["sampling"] != nil else {
      throw ProtocolError(
        code: -32021, message: "this tool needs a client with sampling",
        data: ["requiredCapabilities": ["sampling": [:]]])
    }
    return "The client has sampling"
  }
}
