internal import AloftAtomics
internal import AloftC
internal import AloftEngine
internal import AloftMCPCore
internal import AloftSystem
public import CAloft

// `aloft_mcp.h` is the manual.

@c @implementation
public func aloft_tool_ask(
  _ call: aloft_tool_call, _ question: UnsafePointer<CChar>!,
  _ fields: UnsafePointer<aloft_tool_field>!, _ timeout_ms: UInt32
) -> Int32 {
  completing {
    let call = try OpenCall.of(call)
    let question = unsafe try givenText(question, "question")
    let (form, names) = unsafe try readFields(fields)
    guard timeout_ms > 0 else { throw AloftError(ALOFT_EINVAL, "timeout_ms must be at least 1") }
    switch try call.ask(question, form.schema, timeout_ms) {
    case .accepted(let entered):
      do { try form.check(entered) } catch {
        throw AloftError(ALOFT_EFAILED, "the client's answer doesn't fit the form: \(error)")
      }
      call.take(entered, names)
    case .declined: throw AloftError(ALOFT_EDECLINED, "the user has declined")
    case .dismissed: throw AloftError(ALOFT_EDISMISSED, "the user has given no answer")
    }
  }
}

extension OpenCall {
  /// Blocks the thread until the user has answered.
  fileprivate func ask(
    _ question: String, _ schema: JSON, _ milliseconds: UInt32
  ) throws -> ToolCall.Reply {
    let call = try toolCall()
    try AloftEngine.EventLoop.checkMayBlock()
    let future = Future<Result<ToolCall.Reply, any Error>>()
    let end = keep(
      Task.detached {
        do { future.set(.success(try await call.ask(question, schema: schema))) } catch {
          future.set(.failure(error))
        }
      })
    defer { end() }
    let result = future.wait(until: Deadline(milliseconds: milliseconds))
    do {
      guard let reply = try result?.get() else {
        throw AloftError(
          ALOFT_ETIMEDOUT, "the user has given no answer within \(milliseconds) ms")
      }
      return reply
    } catch let error as ToolCall.NobodyToAsk {
      throw AloftError(ALOFT_ENOTSUP, error.description)
    } catch is ToolCall.InputRequired {
      throw AloftError(
        ALOFT_EASKED, "the client asks its user, and then calls the tool again: end this call")
    } catch let error as ProtocolError {
      throw AloftError(ALOFT_EFAILED, error.message)
    } catch is CancellationError {
      throw AloftError(ALOFT_ECANCELED, "the client has cancelled the call")
    }
  }
}

private func readFields(
  _ first: UnsafePointer<aloft_tool_field>?
) throws(AloftError) -> (form: ArgumentList, names: [String]) {
  var (form, names) = (ArgumentList(), [String]())
  var next = unsafe first
  while let one = unsafe next, let start = unsafe one.pointee.name {
    let name = unsafe try givenText(start, "name")
    let about = unsafe try givenText(one.pointee.about, "about")
    let kind = unsafe one.pointee.kind
    let isOptional = kind & UInt64(ALOFT_ARGUMENT_OPTIONAL) != 0
    let plain = kind & ~UInt64(ALOFT_ARGUMENT_OPTIONAL)
    if let choices = unsafe try readList(one.pointee.choices, "choices") {
      guard plain == ALOFT_ARGUMENT_STRING else {
        throw AloftError(
          ALOFT_EINVAL, "field '\(name)' has choices: its kind must be ALOFT_ARGUMENT_STRING")
      }
      form.add(name, about, oneOf: choices, isOptional: isOptional)
    } else if plain == ALOFT_ARGUMENT_JSON {
      throw AloftError(
        ALOFT_EINVAL, "field '\(name)' can't be ALOFT_ARGUMENT_JSON: users enter single values")
    } else {
      try form.add(name, about, kind: kind)
    }
    names.append(name)
    unsafe next = one + 1
  }
  return (form, names)
}
