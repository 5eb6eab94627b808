import AloftMCP
import AloftMCPCore
import Testing

/// A message's members are found in the pass that checks it. That must agree with a check, followed
/// by a look-up.
struct MessageTests {
  private func compare(_ bytes: [UInt8]) {
    let comment = Comment(rawValue: String(decoding: bytes, as: UTF8.self))
    let whole: JSONText? = try? JSONScanner.checkMessage(bytes)
    do {
      let message = try IncomingMessage(bytes)
      #expect(whole != nil, comment)
      guard case .request(let request) = message else { return }
      let params: JSONText? = whole?["params"]
      #expect(whole?["jsonrpc"]?.string == "2.0", comment)
      #expect(request.id?.text == whole?["id"]?.text, comment)
      #expect(request.method == whole?["method"]?.string, comment)
      #expect(request.meta?.text == params?["_meta"]?.text, comment)
      #expect((try? request.string("name")) == params?["name"]?.string, comment)
      #expect(request.arguments.text == params?["arguments"]?.text ?? "{}", comment)
    } catch {
      #expect((error.code == -32700) == (whole == nil), comment)
    }
  }

  @Test(arguments: [
    #"{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":"a","arguments":{"b":[1]}}}"#,
    #" { "params" : { "_meta" : {} , "n\u0061me" : "\ud800" , "name" : "b" } , "x" : [ ] ,"#
      + #" "\u0069d" : "é" , "method" : "tools\/call" , "jsonrpc" : "2\u002e0" } "#,
    "\u{FEFF}" + #"{"jsonrpc":"2.0","method":"ping"}"#,
  ])
  func changedAnywhere(message: String) throws {
    let bytes: [UInt8] = Array(message.utf8)
    guard case .request = try IncomingMessage(bytes) else {
      Issue.record("it is taken for a response")
      return
    }
    for place in bytes.indices {
      compare(Array(bytes[...place]))
      compare(Array(bytes[..<place] + bytes[(place + 1)...]))
      for byte in #"{}[]",:\ a1"#.utf8 {
        var changed: [UInt8] = bytes
        changed[place] = byte
        compare(changed)
      }
    }
  }

  @Test(arguments: 61...64)
  func nesting(depth: Int) {
    let value: String = String(repeating: "[", count: depth) + String(repeating: "]", count: depth)
    for member in [#""x":\#(value)"#, #""params":{"arguments":\#(value)}"#] {
      compare(Array(#"{"jsonrpc":"2.0","method":"a",\#(member)}"#.utf8))
    }
  }
}
