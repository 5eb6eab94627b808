import Reference

// What the fuzzer calls, compiled by script/fuzz with AloftMCP's JSON into one module.

/// 0: it goes on. Traps, what AddressSanitizer sees, and texts that simdjson reads in another way
/// are the findings: the input, and what we write for its value.
@_cdecl("LLVMFuzzerTestOneInput")
public func fuzzOne(_ start: UnsafePointer<UInt8>, _ count: Int) -> Int32 {
  let bytes = Array(UnsafeBufferPointer(start: start, count: count))
  do {
    compare(try JSONScanner.check(bytes), bytes)
  } catch {
    // Later versions of simdjson skip a byte order mark, as `checkMessage` does.
    let isOurRule = error.reason.hasPrefix("values may be nested") || bytes.first == 0xEF
    guard isOurRule || reference_simdjson(start, count).error != nil else {
      fatalError("simdjson accepts what we refuse: \(error)")
    }
    if let mended = try? JSONScanner.checkMessage(bytes) {
      compare(mended, Array(mended.text.utf8))
    }
  }
  return 0
}

private func compare(_ text: JSONText, _ source: [UInt8]) {
  var ours = Transcript()
  let value = ours.add(text)
  for bytes in [source, value.bytes, JSON.text(text).bytes] {
    let theirs = reference_simdjson(bytes, bytes.count)
    if let error = theirs.errorName {
      if error == "NUMBER_ERROR", ours.hasLargeNumber { return }
      fatalError("simdjson refuses what we accept or write: \(error)")
    }
    guard theirs.agrees(with: ours.bytes) else { fatalError("simdjson reads another value") }
  }
}

/// A value in the form of `reference_simdjson`.
private struct Transcript {
  var bytes: [UInt8] = []
  /// RFC 8259 has numbers of any size. simdjson refuses the whole text for one beyond 64 bits; we
  /// refuse the argument, and a gateway passes it on.
  var hasLargeNumber = false

  /// Returns the value, made anew of its parts.
  mutating func add(_ text: JSONText) -> JSON {
    switch text.kind {
    case .object:
      mark("{")
      defer { mark("}") }
      return .object(text.members.map { (name: add(string: $0.name), value: add($0.value)) })
    case .array:
      mark("[")
      defer { mark("]") }
      return .array(text.elements.map { add($0) })
    case .string: return .string(add(string: text.string!))
    case .number: return add(number: text)
    case .boolean:
      mark(text.boolean! ? "t" : "f")
      return .boolean(text.boolean!)
    case .null:
      mark("n")
      return .null
    }
  }

  private mutating func mark(_ kind: Unicode.Scalar) { bytes.append(UInt8(ascii: kind)) }

  private mutating func add(string: String) -> String {
    mark("s")
    bytes += string.utf8
    bytes.append(0xFF)
    return string
  }

  private mutating func add(number text: JSONText) -> JSON {
    let isWhole = !text.text.utf8.contains(where: ".eE".utf8.contains)
    if isWhole, let value = text.integer {
      mark("i")
      withUnsafeBytes(of: value) { bytes += $0 }
      return .integer(value)
    }
    if isWhole || text.number == nil { hasLargeNumber = true }
    let value = (text.number ?? .infinity) + 0
    mark("d")
    withUnsafeBytes(of: value) { bytes += $0 }
    return .number(value)
  }
}
