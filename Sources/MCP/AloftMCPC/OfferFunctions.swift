internal import AloftC
internal import AloftEngine
internal import AloftMCPCore
public import CAloft

// `aloft_mcp.h` is the manual of all of these.

// MARK: Resources

@c @implementation
public func aloft_tools_add_resource(
  _ tools: OpaquePointer!, _ resource: UnsafePointer<aloft_resource>!
) -> Int32 {
  unsafe ToolsHandle.with(tools) { handle in
    let given = unsafe try read(required: resource, "resource", or: aloft_resource())
    let uri = unsafe try givenText(given.uri, "uri")
    let name = unsafe try givenText(given.name, "name")
    let about = unsafe try text(given.about, "about")
    let type = unsafe try text(given.type, "type")
    let functions = unsafe try readFunctions(
      given.on_read, "on_read", given.on_cancel, given.context)
    typealias Read = @Sendable (String, [String: String], ToolCall) async throws -> ResourceContents
    let contents: Read = { [threads = handle.threads] uri, variables, call in
      // A variable of this name would be asked for in vain otherwise.
      let arguments = variables.merging(["uri": uri]) { variable, _ in variable }
      let object = JSON.object(arguments.map { (name: $0.key, value: .string($0.value)) })
      let answer = try await OpenCall.run(
        functions, try JSONScanner.check(object.bytes), for: .resource(uri, type: type, call),
        on: threads)
      guard case .resource(let found)? = answer.parts.first?.content else {
        throw ResourceNotFound()
      }
      return found
    }
    if try isTemplate(uri) {
      handle.server.addResources(uri, name: name, about, type: type, read: contents)
    } else {
      handle.server.addResource(uri, name: name, about, type: type) { call in
        try await contents(uri, [:], call)
      }
    }
  }
}

@c @implementation
public func aloft_tools_remove_resource(
  _ tools: OpaquePointer!, _ uri: UnsafePointer<CChar>!
) -> Int32 {
  unsafe ToolsHandle.with(tools) { handle in
    let uri = unsafe try givenText(uri, "uri")
    guard handle.server.hasResource(uri) else {
      throw AloftError(ALOFT_ENOENT, "there is no resource '\(uri.prefix(200))'")
    }
    if try isTemplate(uri) {
      handle.server.removeResources(uri)
    } else {
      handle.server.removeResource(uri)
    }
  }
}

@c @implementation
public func aloft_tools_resource_changed(
  _ tools: OpaquePointer!, _ uri: UnsafePointer<CChar>!
) -> Int32 {
  unsafe ToolsHandle.with(tools) { handle in
    handle.server.resourceChanged(unsafe try givenText(uri, "uri"))
  }
}

/// An address has no braces (RFC 3986), so they are those of a template's variables.
private func isTemplate(_ uri: String) throws(AloftError) -> Bool {
  guard !uri.isEmpty, URITemplate(uri).isValid else {
    throw AloftError(
      ALOFT_EINVAL,
      "uri must be an address, or a template with variables such as {name}, not "
        + "'\(uri.prefix(200))'"
    )
  }
  return uri.contains("{")
}

// MARK: Prompts

@c @implementation
public func aloft_tools_add_prompt(
  _ tools: OpaquePointer!, _ prompt: UnsafePointer<aloft_prompt>!
) -> Int32 {
  unsafe ToolsHandle.with(tools) { handle in
    let given = unsafe try read(required: prompt, "prompt", or: aloft_prompt())
    let name = unsafe try givenText(given.name, "name")
    let about = unsafe try givenText(given.about, "about")
    let functions = unsafe try readFunctions(
      given.on_get, "on_get", given.on_cancel, given.context)
    let arguments = unsafe try readArguments(given.arguments)
    handle.server.addPrompt(name, about, arguments: arguments) {
      [threads = handle.threads] given, call in
      try await OpenCall.run(functions, given, for: .prompt(call), on: threads).parts
    }
  }
}

@c @implementation
public func aloft_tools_remove_prompt(
  _ tools: OpaquePointer!, _ name: UnsafePointer<CChar>!
) -> Int32 {
  unsafe ToolsHandle.with(tools) { handle in
    let name = unsafe try givenText(name, "name")
    guard handle.server.hasPrompt(name) else {
      throw AloftError(ALOFT_ENOENT, "there is no prompt '\(name.prefix(200))'")
    }
    handle.server.removePrompt(name)
  }
}

private func readArguments(
  _ first: UnsafePointer<aloft_prompt_argument>?
) throws(AloftError) -> ArgumentList {
  var list = ArgumentList()
  var next = unsafe first
  while let one = unsafe next, let start = unsafe one.pointee.name {
    let name = unsafe try givenText(start, "name")
    let about = unsafe try givenText(one.pointee.about, "about")
    let kind = unsafe one.pointee.kind
    guard kind & ~UInt64(ALOFT_ARGUMENT_OPTIONAL) == ALOFT_ARGUMENT_STRING else {
      throw AloftError(
        ALOFT_EINVAL,
        "the kind of a prompt's argument '\(name)' must be ALOFT_ARGUMENT_STRING, and "
          + "ALOFT_ARGUMENT_OPTIONAL if it may be left out, not \(kind)")
    }
    let isOptional = kind & UInt64(ALOFT_ARGUMENT_OPTIONAL) != 0
    if let choices = unsafe try readList(one.pointee.choices, "choices") {
      list.add(name, about, oneOf: choices, isOptional: isOptional)
    } else {
      list.add(name, about, as: String.self, isOptional: isOptional)
    }
    unsafe next = one + 1
  }
  return list
}

/// Texts up to a NULL; nil if there is no list.
func readList(
  _ first: UnsafePointer<UnsafePointer<CChar>?>?, _ name: StaticString
) throws(AloftError) -> [String]? {
  guard var next = unsafe first else { return nil }
  var all: [String] = []
  while let text = unsafe next.pointee {
    all.append(unsafe try givenText(text, name))
    unsafe next += 1
  }
  return all
}
