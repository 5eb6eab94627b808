import AloftMCP

// Tools that ask their client once: its user, its model.

struct Message: ToolArguments {
  @ToolArgument("The message to show the user") var message: String
}

struct ModelPrompt: ToolArguments {
  @ToolArgument("The prompt to send to the model") var prompt: String
}

/// A question to the user by a form with these fields.
func form(_ message: String, _ fields: JSON, required: JSON = []) -> InputRequest {
  let schema: JSON = ["type": "object", "properties": fields, "required": required]
  return InputRequest(
    "elicitation/create", ["mode": "form", "message": .string(message), "requestedSchema": schema])
}

/// A question to the client's model.
func prompt(_ text: String) -> InputRequest {
  let message: JSON = ["role": "user", "content": ["type": "text", "text": .string(text)]]
  return InputRequest("sampling/createMessage", ["messages": [message], "maxTokens": 100])
}

extension ToolCall {
  /// The answer to a single question.
  func answer(_ name: String, _ question: InputRequest) async throws -> JSONText? {
    try await request([(name, question)])[name]
  }

  /// The same in words: what the user did, and what the form has then.
  func words(_ name: String, _ question: InputRequest) async throws -> String {
    let answer = try await answer(name, question)
    let action = answer?["action"]?.string ?? "none"
    return "action=\(action), content=\(answer?["content"]?.text ?? "{}")"
  }
}

private func choices(_ all: KeyValuePairs<String, String>) -> JSON {
  .array(all.map { ["const": .string($0.key), "title": .string($0.value)] })
}

func addQuestions(to server: ToolServer) {
  server.addTool("test_sampling", "Tests server-initiated sampling (LLM completion request)") {
    (given: ModelPrompt, call) in
    let answer = try await call.answer("completion", prompt(given.prompt))
    return "LLM response: \(answer?["content"]?["text"]?.string ?? "none")"
  }
  server.addTool(
    "test_elicitation", "Tests server-initiated elicitation (user input request)"
  ) { (given: Message, call) in
    let fields: JSON = [
      "username": ["type": "string", "description": "User's response"],
      "email": ["type": "string", "description": "User's email address"],
    ]
    let question = form(given.message, fields, required: ["username", "email"])
    return "User response: \(try await call.words("user", question))"
  }
  server.addTool(
    "test_elicitation_sep1034_defaults",
    "Tests elicitation with default values for all primitive types (SEP-1034)"
  ) { (_: NoArguments, call) in
    let fields: JSON = [
      "name": ["type": "string", "description": "User name", "default": "John Doe"],
      "age": ["type": "integer", "description": "User age", "default": 30],
      "score": ["type": "number", "description": "User score", "default": 95.5],
      "status": [
        "type": "string", "description": "User status", "enum": ["active", "inactive", "pending"],
        "default": "active",
      ],
      "verified": ["type": "boolean", "description": "Verification status", "default": true],
    ]
    let question = form("Please review and update the form fields with defaults", fields)
    return "Elicitation completed: \(try await call.words("defaults", question))"
  }
  server.addTool(
    "test_elicitation_sep1330_enums", "Tests elicitation with enum schema variations per SEP-1330"
  ) { (_: NoArguments, call) in
    let plain: JSON = ["option1", "option2", "option3"]
    let titled = choices([
      "value1": "First Option", "value2": "Second Option", "value3": "Third Option",
    ])
    let fields: JSON = [
      "untitledSingle": ["type": "string", "enum": plain],
      "titledSingle": ["type": "string", "oneOf": titled],
      "legacyEnum": [
        "type": "string", "enum": ["opt1", "opt2", "opt3"],
        "enumNames": ["Option One", "Option Two", "Option Three"],
      ],
      "untitledMulti": ["type": "array", "items": ["type": "string", "enum": plain]],
      "titledMulti": ["type": "array", "items": ["anyOf": titled]],
    ]
    let question = form("Please select options from the enum fields", fields)
    return "Elicitation completed: \(try await call.words("enums", question))"
  }
}
