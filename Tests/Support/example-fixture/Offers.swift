import AloftMCP

// Resources and prompts.

struct Arguments: ToolArguments {
  @ToolArgument("First test argument") var arg1: String
  @ToolArgument("Second test argument") var arg2: String
}

struct Address: ToolArguments {
  @ToolArgument("URI of the resource to embed") var resourceUri: String
}

func addResources(to server: ToolServer) {
  let start: ContinuousClock.Instant = .now
  server.addResource(
    "test://static-text", name: "static_text_resource", "A static text resource for testing",
    type: "text/plain"
  ) {
    let text = "This is the content of the static text resource."
    return ResourceContents(uri: "test://static-text", text: text, type: "text/plain")
  }
  server.addResource(
    "test://static-binary", name: "static_binary_resource",
    "A static binary resource (image) for testing", type: "image/png"
  ) { ResourceContents(uri: "test://static-binary", bytes: picture, type: "image/png") }
  server.addResource(
    "test://watched-resource", name: "watched_resource",
    "A resource that can be subscribed to for updates", type: "text/plain"
  ) {
    let text = "The server has run for \(ContinuousClock.now - start)"
    return ResourceContents(uri: "test://watched-resource", text: text, type: "text/plain")
  }
  server.addResources(
    "test://template/{id}/data", name: "template_resource",
    "A resource template with parameter substitution", type: "application/json"
  ) { uri, values in
    let id = values["id"] ?? ""
    let data: JSON = [
      "id": .string(id), "templateTest": true, "data": .string("Data for ID: \(id)"),
    ]
    return ResourceContents(uri: uri, text: data.text, type: "application/json")
  }
}

func addPrompts(to server: ToolServer) {
  server.addPrompt("test_simple_prompt", "A simple prompt without arguments") {
    (_: NoArguments) in [.user("This is a simple prompt for testing.")]
  }
  server.addPrompt("test_prompt_with_arguments", "A prompt with required arguments") {
    (given: Arguments) in
    [.user("Prompt with arguments: arg1='\(given.arg1)', arg2='\(given.arg2)'")]
  }
  server.addPrompt(
    "test_prompt_with_embedded_resource", "A prompt that includes an embedded resource"
  ) { (given: Address) in
    let text = "Embedded resource content for testing."
    return [
      .init(.user, .resource(.init(uri: given.resourceUri, text: text, type: "text/plain"))),
      .user("Please process the embedded resource above."),
    ]
  }
  server.addPrompt("test_prompt_with_image", "A prompt that includes image content") {
    (_: NoArguments) in
    [
      .init(.user, .image(picture, type: "image/png")),
      .user("Please analyze the image above."),
    ]
  }
  let question = form("What is the context?", ["context": ["type": "string"]])
  server.addPrompt(
    "test_input_required_result_prompt",
    "Tests InputRequiredResult from prompts/get (SEP-2322 non-tool request)"
  ) { (_: NoArguments, call) in
    let answer = try await call.answer("user_context", question)
    return [.user("The context is: \(answer?["content"]?["context"]?.string ?? "none")")]
  }
}
