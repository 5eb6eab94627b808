// What the fuzzer calls, compiled by script/fuzz with the sources of AloftHTTPCodec into one
// module. The first byte says what is fuzzed, and where the rest is cut into two pieces.

/// 0: it goes on. Traps, what AddressSanitizer sees, and bytes that are read in another way when
/// they come in two pieces, are the findings.
@_cdecl("LLVMFuzzerTestOneInput")
public func fuzzOne(_ start: UnsafePointer<UInt8>, _ count: Int) -> Int32 {
  guard count > 1 else { return 0 }
  // The fuzzer's memory ends with the input, and a span checks the bounds of its piece.
  let bytes = UnsafeRawBufferPointer(start: start + 1, count: count - 1).bytes
  let cut = Int(start[0] >> 1) % bytes.byteCount
  if start[0] & 1 == 0 {
    requests(bytes, cut: 0, &whole)
    requests(bytes, cut: cut, &inPieces)
    precondition(whole == inPieces, "requests depend on where they are cut")
    Differential.compare(UnsafeBufferPointer(start: start + 1, count: count - 1))
    WebFuzz.check(Array(copying: bytes), size: cut)
  } else {
    messages(bytes, cut: 0, &whole)
    messages(bytes, cut: cut, &inPieces)
    precondition(whole == inPieces, "messages depend on where they are cut")
  }
  return 0
}

// Kept from run to run, as a server keeps its own: most of the time would go into memory else.
nonisolated(unsafe) private var (whole, inPieces) = ([UInt8](), [UInt8]())
nonisolated(unsafe) private var lastHead = HTTPRequestHead()
/// It takes 300 KB.
nonisolated(unsafe) private let compressor = DeflateStreams(.init())

/// The methods, targets, fields and bodies of all requests.
private func requests(_ bytes: RawSpan, cut: Int, _ seen: inout [UInt8]) {
  var limits = HTTPRequestParser.Limits()
  (limits.headBytes, limits.fields, limits.bodyBytes) = (512, 8, 256)
  var parser = HTTPRequestParser(limits)
  seen.removeAll(keepingCapacity: true)
  for range in [0..<cut, cut..<bytes.byteCount] {
    let piece = bytes.extracting(range)
    var at = 0
    reading: while true {
      guard let event = try? parser.next(piece, &at, into: &lastHead) else { return }
      switch event {
      case .needsMore: break reading
      case .head: add(lastHead, &seen)
      case .body(let range): seen.append(piece, range)
      case .end: seen += [0, UInt8(parser.trailers.count)]
      }
    }
    precondition(at == piece.byteCount)
  }
}

private func add(_ head: HTTPRequestHead, _ seen: inout [UInt8]) {
  for text in [head.method.name, head.path, head.query ?? "", head.host] {
    seen.append(contentsOf: text.utf8)
    seen.append(0x20)
  }
  let fields = head.fields
  for mark in fields.marks {
    seen.append(contentsOf: fields.bytes[Range(mark.name)])
    seen.append(0x3A)
    seen.append(contentsOf: fields.bytes[Range(mark.value)])
  }
}

/// All messages, pings and ends. Messages may be compressed.
private func messages(_ bytes: RawSpan, cut: Int, _ seen: inout [UInt8]) {
  var parser = WebSocketParser(messageMax: 256)
  parser.compressor = compressor
  seen.removeAll(keepingCapacity: true)
  for range in [0..<cut, cut..<bytes.byteCount] {
    let piece = bytes.extracting(range)
    var at = 0
    reading: while true {
      guard let event = try? parser.next(piece, &at) else { return }
      precondition(parser.payload.count <= 256 && parser.control.count <= 125)
      switch event {
      case .needsMore: break reading
      case .text: add(1, parser.payload, &seen)
      case .binary: add(2, parser.payload, &seen)
      case .ping: add(3, parser.control, &seen)
      case .pong: add(4, parser.control, &seen)
      case .close: return add(5, parser.control, &seen)
      }
    }
  }
}

private func add(_ kind: UInt8, _ bytes: [UInt8], _ seen: inout [UInt8]) {
  seen.append(kind)
  seen.append(contentsOf: bytes)
}
