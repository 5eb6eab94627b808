import Reference

/// Compares each request with what llhttp and http_parser read at the same place. A proxy in front
/// of a server may use either, and a request that ends elsewhere for it can smuggle another one.
///
/// Ours may refuse what they accept, because RFC 9112 allows a server to be strict.
enum Differential {
  nonisolated(unsafe) private static var transcript: [UInt8] = []
  nonisolated(unsafe) private static var head = HTTPRequestHead()

  static func compare(_ input: UnsafeBufferPointer<UInt8>) {
    let bytes = UnsafeRawBufferPointer(input).bytes
    var parser = HTTPRequestParser()
    var (start, at) = (0, 0)
    while start < input.count, let event = try? parser.next(bytes, &at, into: &head) {
      switch event {
      case .head:
        // The server refuses it, and ends the connection.
        if head.method == .connect { return }
        transcript.removeAll(keepingCapacity: true)
        add(head.fields.bytes[head.targetRange], "\n")
        add(head.fields)
        add(head.method.name.utf8, "\n")
      case .body(let range): transcript.append(bytes, range)
      case .end:
        add(parser.trailers)
        judge(UnsafeBufferPointer(rebasing: input[start...]), length: at - start)
        start = at
      case .needsMore: return
      }
    }
  }

  /// - Parameter length: that of the request which `rest` begins with.
  private static func judge(_ rest: UnsafeBufferPointer<UInt8>, length: Int) {
    let llhttp = reference_llhttp(rest.baseAddress, rest.count)
    let httpParser = reference_http_parser(rest.baseAddress, rest.count)
    judge(llhttp, of: "llhttp", length)
    judge(httpParser, of: "http_parser", length)
    guard let newer = llhttp.errorName, let older = httpParser.errorName,
      !isAllowed(despite: newer, rest[..<length]), !isAllowed(despite: older, rest[..<length])
    else { return }
    fatalError("we accept what both refuse: \(newer), \(older)")
  }

  private static func judge(_ result: reference_result, of name: StaticString, _ length: Int) {
    guard result.error == nil else { return }
    guard result.length == length else {
      fatalError("a request has \(length) bytes, and \(result.length) for \(name)")
    }
    guard result.agrees(with: transcript) else { fatalError("\(name) reads another request") }
  }

  /// Whether the error is one for requests that the RFCs allow.
  private static func isAllowed(despite error: String, _ request: some Collection<UInt8>) -> Bool {
    func hasBlank(before next: Unicode.Scalar) -> Bool {
      zip(request, request.dropFirst()).contains { $0.isBlank && $1 == UInt8(ascii: next) }
    }
    return switch error {
    // Both have a list of methods, and llhttp one of versions.
    case "HPE_INVALID_METHOD", "HPE_INVALID_VERSION": true
    // RFC 9112, 7.1.1 and 5.
    case "HPE_INVALID_CHUNK_SIZE": hasBlank(before: ";")
    case "HPE_INVALID_CONTENT_LENGTH": hasBlank(before: "\r")
    // A list may have blanks and empty elements (RFC 9110, 5.6.1.2).
    case "HPE_INVALID_TRANSFER_ENCODING": head.framing == .chunked
    default: false
    }
  }

  private static func add(_ fields: HTTPFields) {
    for mark in fields.marks {
      add(fields.bytes[Range(mark.name)], ":")
      add(fields.bytes[Range(mark.value)], "\n")
    }
  }

  private static func add(_ bytes: some Sequence<UInt8>, _ end: Unicode.Scalar) {
    transcript += bytes
    transcript.append(UInt8(ascii: end))
  }
}
