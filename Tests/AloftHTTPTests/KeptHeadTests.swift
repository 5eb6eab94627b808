import AloftHTTPCodec
import Testing

/// The memory of requests that outlive the parser's next one, as each task's request does.
struct KeptHeadTests {
  private static func read(fields: Int, into head: inout HTTPRequestHead) throws {
    let lines: String = String(repeating: "x-name: some value of usual length\r\n", count: fields)
    let bytes: [UInt8] = Array("GET / HTTP/1.1\r\nhost: a\r\n\(lines)\r\n".utf8)
    var (parser, at): (HTTPRequestParser, Int) = (HTTPRequestParser(.init()), 0)
    _ = try parser.next(bytes.span.bytes, &at, into: &head)
    try #require(head.fields.count == fields + 1)
  }

  @Test("A kept request has the memory that it needs, whatever came before it")
  func memory() throws {
    var head = HTTPRequestHead()
    var kept: [HTTPRequestHead] = []
    for fields in [90] + Array(repeating: 2, count: 1_000) {
      try Self.read(fields: fields, into: &head)
      kept.append(head)
    }
    #expect(kept[0].fields.count == 91 && kept[0].fields.allocatedBytes > 4_000)
    #expect(kept[1].fields.allocatedBytes < 2_000)
    #expect(kept.dropFirst(2).allSatisfy { $0.fields.allocatedBytes < 512 })
  }
}
