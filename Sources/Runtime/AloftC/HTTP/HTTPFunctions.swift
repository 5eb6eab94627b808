import Aloft
package import AloftEngine
package import AloftHTTP
package import AloftHTTPCodec
public import CAloft

// `aloft_http.h` is the manual of all of these.

@c @implementation
public func aloft_http_listen(
  _ runtime: OpaquePointer!, _ address: UnsafePointer<CChar>!,
  _ connection: UnsafePointer<aloft_connection_options>!,
  _ options: UnsafePointer<aloft_http_options>!, _ callbacks: UnsafePointer<aloft_http_callbacks>!,
  _ context: UnsafeMutableRawPointer!, _ listener: UnsafeMutablePointer<aloft_listener>!
) -> Int32 {
  unsafe RuntimeHandle.with(runtime) { runtime in
    let handler = unsafe try RequestHandler(callbacks, context)
    var chosen: HTTPServer.Options = unsafe try readHTTPOptions(options)
    chosen.onAccess = handler.accessHook
    let server = HTTPServer(chosen, handler: handler)
    unsafe try runtime.listen(address, connection, listener) { settings throws(AloftError) in
      guard settings.framing == .none else {
        throw AloftError(ALOFT_EINVAL, "framing must be 0: HTTP has its own")
      }
      return RequestAcceptor(server, settings: settings)
    }
  }
}

private func readHTTPOptions(
  _ source: UnsafePointer<aloft_http_options>?
) throws(AloftError) -> HTTPServer.Options {
  let given = unsafe try read(source, or: aloft_http_options())
  var options = HTTPServer.Options()
  let numbers: [(StaticString, UInt32)] = [
    ("head_bytes_max", given.head_bytes_max), ("fields_max", given.fields_max),
    ("requests_max", given.requests_max),
  ]
  for (name, value) in numbers { try AloftError.check(value, 0...1 << 30, name) }
  options.headBytesMax = given.head_bytes_max.or(options.headBytesMax)
  options.fieldsMax = given.fields_max.or(options.fieldsMax)
  if given.body_bytes_max != 0 { options.bodyBytesMax = Int(clamping: given.body_bytes_max) }
  if given.requests_max != 0 { options.requestsMax = Int(given.requests_max) }
  func time(_ milliseconds: UInt32, _ usual: Duration) -> Duration {
    milliseconds == 0 ? usual : .milliseconds(milliseconds)
  }
  options.headTimeout = time(given.head_timeout_ms, options.headTimeout)
  options.bodyTimeout = time(given.body_timeout_ms, options.bodyTimeout)
  options.idleTimeout = time(given.idle_timeout_ms, options.idleTimeout)
  options.eventKeepAlive =
    given.event_keep_alive_ms == ALOFT_NEVER
    ? nil : options.eventKeepAlive.map { time(given.event_keep_alive_ms, $0) }
  options.cancelsOnHalfClose = given.cancels_on_half_close != 0
  return options
}

// MARK: Answers

/// An exchange as C names it, which any thread may keep.
package struct ExchangeID: Sendable {
  let connection: Connection
  private let number: UInt64

  package init(_ handle: aloft_exchange) {
    connection = Connection(ConnectionID(rawValue: handle.connection.id))
    number = handle.number
  }

  /// The exchange, unless it is over. The caller is on its loop.
  func find() -> HTTPExchange? { HTTPExchange(connection, number: number) }

  /// Runs the body of a C function that any thread may call. On the exchange's loop `body` gets the
  /// exchange, and isn't called if that is over. On another thread it gets nil, and posts the call.
  @inline(__always)
  package func with(_ body: (HTTPExchange?) throws -> Int) -> Int32 {
    returning {
      guard connection.beginDirectCall() else { return try body(nil) }
      return try find().map(body) ?? ALOFT_ECLOSED
    }
  }

  /// Posts a response whose body has `byteCount` bytes, and returns the code for the caller.
  package func post(_ response: HTTPResponse, byteCount: Int) -> Int {
    connection.postResponse(byteCount: byteCount) { find()?.respond(response) == true }.code
  }
}

/// Makes a call without output on the exchange's loop, and posts it from any other thread.
private func change(_ handle: aloft_exchange, _ body: @escaping @Sendable (HTTPExchange) -> Void)
  -> Int32
{
  let id = ExchangeID(handle)
  let isAccepted: Bool =
    id.connection.beginDirectCall()
    ? id.find().map(body) != nil : id.connection.postControl { id.find().map(body) }
  return Int32(isAccepted ? ALOFT_OK : ALOFT_ECLOSED)
}

@c @implementation
public func aloft_http_respond(
  _ exchange: aloft_exchange, _ response: UnsafePointer<aloft_http_response>!
) -> Int32 {
  let id = ExchangeID(exchange)
  return id.with { exchange in
    let (status, fields, given) = unsafe try readResponse(response)
    let body = unsafe try readBytes(given.body, given.length)
    guard let exchange else {
      return unsafe id.post(HTTPResponse(status, fields, body: Array(body)), byteCount: body.count)
    }
    return unsafe exchange.respond(status, fields, body: body.bytes) ? ALOFT_OK : ALOFT_ECLOSED
  }
}

@c @implementation
public func aloft_http_respond_file(
  _ exchange: aloft_exchange, _ response: UnsafePointer<aloft_http_response>!, _ descriptor: Int32,
  _ offset: UInt64
) -> Int32 {
  let id = ExchangeID(exchange)
  return id.with { exchange in
    let (status, fields, given) = unsafe try readResponse(response)
    guard unsafe given.body == nil else {
      throw AloftError(ALOFT_EINVAL, "body must be NULL: the file is the body")
    }
    let file = try OpenFile(duplicating: descriptor)
    let (start, length): (Int, Int) = unsafe (Int(clamping: offset), given.length)
    guard start <= file.size, (0...file.size - start).contains(length) else {
      throw AloftError(
        ALOFT_EINVAL, "offset and length must be within the file, which has \(file.size) bytes")
    }
    let range: Range<Int> = start..<(length == 0 ? file.size : start + length)
    let answer: HTTPResponse = .file(file, range: range, status: status, fields: fields)
    guard let exchange else { return id.post(answer, byteCount: 0) }
    return exchange.respond(answer) ? ALOFT_OK : ALOFT_ECLOSED
  }
}

@c @implementation
public func aloft_http_begin(
  _ exchange: aloft_exchange, _ response: UnsafePointer<aloft_http_response>!
) -> Int32 {
  let id = ExchangeID(exchange)
  return id.with { exchange in
    let (status, fields, given) = unsafe try readResponse(response)
    guard unsafe given.body == nil else {
      throw AloftError(ALOFT_EINVAL, "body must be NULL: aloft_http_write sends it")
    }
    let length = unsafe given.length
    guard length >= 0 else {
      throw AloftError(
        ALOFT_EINVAL, "length must be at most \(Int.max), not \(UInt(bitPattern: length))")
    }
    let announced: Int? = length == 0 ? nil : length
    guard let exchange else {
      return id.connection.postResponse(byteCount: 0) {
        id.find()?.begin(status, fields, length: announced) == true
      }.code
    }
    return exchange.begin(status, fields, length: announced) ? ALOFT_OK : ALOFT_ECLOSED
  }
}

private func readResponse(
  _ source: UnsafePointer<aloft_http_response>?
) throws(AloftError) -> (HTTPStatus, HTTPFields, aloft_http_response) {
  guard unsafe source != nil else { throw .null("response") }
  let given = unsafe try read(source, or: aloft_http_response())
  let status = unsafe given.status.or(200)
  try AloftError.check(status, 200...599, "status")
  return unsafe (HTTPStatus(Int(status)), try readFields(given.fields, given.fields_count), given)
}

package func readFields(
  _ list: UnsafePointer<aloft_http_field>?, _ count: UInt32
) throws(AloftError) -> HTTPFields {
  var fields = HTTPFields()
  guard unsafe list != nil || count == 0 else { throw .null("fields") }
  for place in 0..<Int(count) {
    let field = unsafe list![place]
    guard let name = unsafe field.name, let value = unsafe field.value else {
      throw .null("a field's name or value")
    }
    let (nameText, valueText) = unsafe (String(cString: name), String(cString: value))
    guard HTTPFields.isName(nameText) else {
      throw AloftError(
        ALOFT_EINVAL,
        "\"\(nameText.prefix(100))\" is no name of a field: letters, digits and !#$%&'*+-.^_`|~ are"
      )
    }
    fields.add(nameText, valueText)
  }
  return fields
}

@c @implementation
public func aloft_http_write(
  _ exchange: aloft_exchange, _ data: UnsafeRawPointer!, _ length: Int
) -> Int32 {
  let id = ExchangeID(exchange)
  return id.with { exchange in
    let bytes = unsafe try readBytes(data, length)
    guard let exchange else {
      let copy: [UInt8] = unsafe Array(bytes)
      return id.connection.postWrite(byteCount: length) {
        unsafe id.find()?.write(copy.span.bytes) ?? .closed
      }.code
    }
    return unsafe exchange.write(bytes.bytes).code
  }
}

@c @implementation
public func aloft_http_finish(_ exchange: aloft_exchange) -> Int32 {
  change(exchange) { $0.finish() }
}

@c @implementation
public func aloft_http_abort(_ exchange: aloft_exchange) -> Int32 {
  change(exchange) { $0.abort() }
}

@c @implementation
public func aloft_http_pause_body(_ exchange: aloft_exchange) -> Int32 {
  change(exchange) { $0.pauseBody() }
}

@c @implementation
public func aloft_http_resume_body(_ exchange: aloft_exchange) -> Int32 {
  change(exchange) { $0.resumeBody() }
}
