import Aloft
import AloftHTTP
import Testing

/// What standard error shows of an error that a request's task doesn't catch.
@Suite(.timeLimit(.minutes(2))) struct ErrorLineTests {
  struct Quoting: Error, CustomStringConvertible { let description: String }

  @Test("A client's text in an error begins no line of its own, and commands no terminal")
  func clientText() async {
    let result: ExitTest.Result? = await #expect(
      processExitsWith: .success, observing: [\.standardErrorContent]
    ) {
      let server = HTTPServer { request in
        let body: [UInt8] = try await request.body.collect(upTo: 100)
        throw ErrorLineTests.Quoting(description: String(decoding: body, as: UTF8.self))
      }
      try await Runtime.with { runtime in
        let listener: Listener = try await runtime.listen(
          on: .init("127.0.0.1", 0), handler: server)
        let place: Place = Place(runtime: runtime, clients: runtime, listener: listener)
        let head: String =
          "POST /orders?key=1 HTTP/1.1|Host: x|Connection: close|Content-Length: 7||"
        _ = try await Client.ask(head + "a\n\u{1B}[2Jb", place)
      }
    }
    let text = String(decoding: result?.standardErrorContent ?? [], as: UTF8.self)
    let wanted: Substring = #"aloft: request "POST /orders" has failed: a\n\u{1B}[2Jb"#
    #expect(text.split(separator: "\n").contains(wanted), "\(text)")
  }
}
