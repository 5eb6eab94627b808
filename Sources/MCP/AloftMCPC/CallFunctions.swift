internal import AloftC
internal import AloftEngine
internal import AloftMCPCore
public import CAloft

// `aloft_mcp.h` is the manual of all of these.

private func with(_ call: aloft_tool_call, _ body: (OpenCall) throws -> Void) -> Int32 {
  completing { try body(OpenCall.of(call)) }
}

/// The value of an argument, as `read` has it; nil if there is none, or the call has ended.
private func value<Value>(
  _ call: aloft_tool_call, _ name: UnsafePointer<CChar>?, _ read: (JSONText) -> Value?
) -> Value? {
  do throws(AloftError) {
    return try OpenCall.of(call).value(unsafe givenText(name, "name")).flatMap(read)
  } catch {
    _ = error.report()
    return nil
  }
}

@c @implementation
public func aloft_tool_string(
  _ call: aloft_tool_call, _ name: UnsafePointer<CChar>!, _ length: UnsafeMutablePointer<Int>!
) -> UnsafePointer<CChar>! {
  unsafe length?.pointee = 0
  do throws(AloftError) {
    let name = unsafe try text(name, "name")
    guard let text = unsafe try OpenCall.of(call).text(name) else { return nil }
    unsafe length?.pointee = text.count - 1
    return unsafe UnsafePointer(text.baseAddress)
  } catch {
    _ = error.report()
    return nil
  }
}

@c @implementation
public func aloft_tool_number(_ call: aloft_tool_call, _ name: UnsafePointer<CChar>!) -> Double {
  unsafe value(call, name, \.number) ?? 0
}

@c @implementation
public func aloft_tool_integer(_ call: aloft_tool_call, _ name: UnsafePointer<CChar>!) -> Int64 {
  unsafe Int64(value(call, name, \.integer) ?? 0)
}

@c @implementation
public func aloft_tool_boolean(_ call: aloft_tool_call, _ name: UnsafePointer<CChar>!) -> Int32 {
  unsafe value(call, name, \.boolean) == true ? 1 : 0
}

@c @implementation
public func aloft_tool_report(
  _ call: aloft_tool_call, _ value: Double, _ total: Double, _ message: UnsafePointer<CChar>!
) -> Int32 {
  with(call) { call in
    let message = unsafe try text(message, "message")
    try call.toolCall().report(value, of: total == 0 ? nil : total, message)
  }
}

@c @implementation
public func aloft_tool_log(
  _ call: aloft_tool_call, _ level: UInt32, _ message: UnsafePointer<CChar>!
) -> Int32 {
  with(call) { call in
    let message = unsafe try givenText(message, "message")
    try AloftError.check(level, 0...UInt32(LogLevel.allCases.count - 1), "level")
    try call.toolCall().log(LogLevel.allCases[Int(level)], message)
  }
}

@c @implementation
public func aloft_tool_saved(_ call: aloft_tool_call) -> UnsafePointer<CChar>! {
  do { return unsafe try OpenCall.of(call).savedText() } catch {
    _ = AloftError(error).report()
    return nil
  }
}

@c @implementation
public func aloft_tool_save(_ call: aloft_tool_call, _ text: UnsafePointer<CChar>!) -> Int32 {
  with(call) { call in
    let text = unsafe try givenText(text, "text")
    let call = try call.toolCall()
    try waitFor { try await call.save(text) }
  }
}

@c @implementation
public func aloft_tool_is_cancelled(_ call: aloft_tool_call) -> Int32 {
  returning { try OpenCall.of(call).isCancelled ? 1 : 0 }
}

@c @implementation
public func aloft_tool_principal(_ call: aloft_tool_call) -> UnsafePointer<CChar>! {
  do throws(AloftError) { return unsafe try OpenCall.of(call).principal() } catch {
    _ = error.report()
    return nil
  }
}

@c @implementation
public func aloft_tool_task_id(_ call: aloft_tool_call) -> UnsafePointer<CChar>! {
  do throws(AloftError) { return unsafe try OpenCall.of(call).taskID() } catch {
    _ = error.report()
    return nil
  }
}

@c @implementation
public func aloft_tool_run_number(_ call: aloft_tool_call) -> Int64 {
  do throws(AloftError) { return Int64(try OpenCall.of(call).toolCall().runNumber) } catch {
    _ = error.report()
    return 0
  }
}

// MARK: The result

@c @implementation
public func aloft_tool_not_found(_ call: aloft_tool_call) -> Int32 {
  with(call) { call in try call.endWithoutResource() }
}

@c @implementation
public func aloft_tool_set_speaker(_ call: aloft_tool_call, _ speaker: UInt32) -> Int32 {
  with(call) { call in
    try AloftError.check(speaker, 0...UInt32(ALOFT_SPEAKER_MODEL), "speaker")
    try call.setSpeaker(speaker == ALOFT_SPEAKER_USER ? .user : .assistant)
  }
}

@c @implementation
public func aloft_tool_add_text(_ call: aloft_tool_call, _ text: UnsafePointer<CChar>!) -> Int32 {
  with(call) { call in try call.add(.text(unsafe try givenText(text, "text"))) }
}

@c @implementation
public func aloft_tool_add_image(
  _ call: aloft_tool_call, _ bytes: UnsafeRawPointer!, _ length: Int,
  _ type: UnsafePointer<CChar>!
) -> Int32 {
  with(call) { call in
    let type = unsafe try givenText(type, "type")
    try call.add(.image(unsafe copyBytes(bytes, length), type: type))
  }
}

@c @implementation
public func aloft_tool_add_audio(
  _ call: aloft_tool_call, _ bytes: UnsafeRawPointer!, _ length: Int,
  _ type: UnsafePointer<CChar>!
) -> Int32 {
  with(call) { call in
    let type = unsafe try givenText(type, "type")
    try call.add(.audio(unsafe copyBytes(bytes, length), type: type))
  }
}

@c @implementation
public func aloft_tool_add_resource(
  _ call: aloft_tool_call, _ uri: UnsafePointer<CChar>!, _ text: UnsafePointer<CChar>!,
  _ type: UnsafePointer<CChar>!
) -> Int32 {
  with(call) { call in
    let uri = unsafe try givenText(uri, "uri")
    let text = unsafe try givenText(text, "text")
    let type = unsafe try AloftC.text(type, "type")
    try call.add(.resource(ResourceContents(uri: uri, text: text, type: type)))
  }
}

@c @implementation
public func aloft_tool_add_resource_bytes(
  _ call: aloft_tool_call, _ uri: UnsafePointer<CChar>!, _ bytes: UnsafeRawPointer!,
  _ length: Int, _ type: UnsafePointer<CChar>!
) -> Int32 {
  with(call) { call in
    let uri = unsafe try givenText(uri, "uri")
    let type = unsafe try AloftC.text(type, "type")
    let bytes = unsafe try copyBytes(bytes, length)
    try call.add(.resource(ResourceContents(uri: uri, bytes: bytes, type: type)))
  }
}

@c @implementation
public func aloft_tool_add_link(
  _ call: aloft_tool_call, _ uri: UnsafePointer<CChar>!, _ name: UnsafePointer<CChar>!
) -> Int32 {
  with(call) { call in
    let uri = unsafe try givenText(uri, "uri")
    try call.add(.link(uri: uri, name: unsafe try givenText(name, "name")))
  }
}

@c @implementation
public func aloft_tool_set_structured(
  _ call: aloft_tool_call, _ json: UnsafePointer<CChar>!
) -> Int32 {
  with(call) { call in try call.setStructured(.text(unsafe try readObject(json, "json"))) }
}

@c @implementation
public func aloft_tool_answer(_ call: aloft_tool_call, _ text: UnsafePointer<CChar>!) -> Int32 {
  with(call) { call in try call.answer(unsafe try AloftC.text(text, "text")) }
}

@c @implementation
public func aloft_tool_answer_bytes(
  _ call: aloft_tool_call, _ bytes: UnsafeRawPointer!, _ length: Int
) -> Int32 {
  with(call) { call in try call.answer(unsafe copyBytes(bytes, length)) }
}

@c @implementation
public func aloft_tool_fail(_ call: aloft_tool_call, _ reason: UnsafePointer<CChar>!) -> Int32 {
  with(call) { call in call.fail(unsafe try givenText(reason, "reason")) }
}

/// A part of a result, which a message has room for.
private func copyBytes(_ bytes: UnsafeRawPointer?, _ length: Int) throws(AloftError) -> [UInt8] {
  unsafe Array(try readBytes(bytes, length, max: 64 << 20))
}

/// A JSON object of the application's.
func readObject(
  _ text: UnsafePointer<CChar>?, _ name: StaticString
) throws(AloftError) -> JSONText {
  let text = unsafe try givenText(text, name)
  do {
    let value = try JSONScanner.check(Array(text.utf8))
    if value.kind == .object { return value }
  } catch { throw AloftError(ALOFT_EINVAL, "\(name) isn't JSON: \(error)") }
  throw AloftError(ALOFT_EINVAL, "\(name) must be a JSON object")
}
