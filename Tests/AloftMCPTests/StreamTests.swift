// On standard streams a message is a line, whoever wrote it, and the end of the input is the end.
import AloftMCP
import Foundation
import Testing

@Suite struct StreamTests {
  @Test("A client that doesn't read is notified once of many changes", .timeLimit(.minutes(1)))
  func signals() throws {
    let pipe = Pipe()
    let writer = LineWriter(descriptor: pipe.fileHandleForWriting.fileDescriptor)
    // More than a pipe holds.
    writer.write([UInt8](repeating: UInt8(ascii: "x"), count: 1 << 18))
    for _ in 1...1_000 { writer.write(Array("changed".utf8), isSignal: true) }
    writer.write(Array("end".utf8))
    var text = ""
    while !text.hasSuffix("end\n") {
      text += String(decoding: pipe.fileHandleForReading.availableData, as: UTF8.self)
    }
    writer.finish()
    // The writer may have taken the first one together with the long line.
    #expect(1...2 ~= text.split(separator: "\n").count { $0 == "changed" })
  }

  @Test("Log messages don't pile up for a client that doesn't read", .timeLimit(.minutes(3)))
  func reports() async throws {
    let server = ToolServer("talker", version: "1")
    let (ends, end) = AsyncStream.makeStream(of: Void.self)
    server.addTool("talk", "Logs 64 MiB.") { (_: NoArguments, call) in
      for _ in 1...64 { call.log(.info, String(repeating: "x", count: 1 << 20)) }
      end.finish()
      return "done"
    }
    let (input, output) = (Pipe(), Pipe())
    let theirs = [input.fileHandleForReading, output.fileHandleForWriting].map(\.fileDescriptor)
    // As some parent processes leave them.
    for descriptor in theirs { #expect(fcntl(descriptor, F_SETFL, O_NONBLOCK) == 0) }
    async let served: Void = server.serve(input: theirs[0], output: theirs[1])
    let call = #"{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":"talk"}}"#
    input.fileHandleForWriting.write(Data("\(call)\n".utf8))
    for await _ in ends {}
    let count: Int = await withCheckedContinuation { continuation in
      runThread {
        var all = Data()
        while !String(decoding: all.suffix(100), as: UTF8.self).contains("done") {
          all += output.fileHandleForReading.availableData
        }
        continuation.resume(returning: all.count >> 20)
      }
    }
    // What the writer has taken, and what waits.
    #expect(16...34 ~= count)
    try input.fileHandleForWriting.close()
    await served
  }

  @Test("CRLF, empty lines and a last line without an end are read, and calls under way answered")
  func lines() async throws {
    let server = ToolServer("echo", version: "1")
    server.addTool("slow", "Takes a moment.") { (_: NoArguments, _) in
      try await Task.sleep(for: .milliseconds(20))
      return "done"
    }
    let (input, output) = (Pipe(), Pipe())
    input.fileHandleForWriting.write(
      Data(
        """
        {"jsonrpc":"2.0","id":1,"method":"ping"}\r\n\r\n\
        {"jsonrpc":"2.0","id":2,"method":"tools/call","params":{"name":"slow"}}
        """.utf8))
    try input.fileHandleForWriting.close()
    await server.serve(
      input: input.fileHandleForReading.fileDescriptor,
      output: output.fileHandleForWriting.fileDescriptor, grace: .seconds(30))
    try output.fileHandleForWriting.close()
    let answers = String(decoding: output.fileHandleForReading.availableData, as: UTF8.self)
    #expect(answers.split(separator: "\n").count == 2)
    #expect(answers.contains(#""id":1,"result":{}"#) && answers.contains("done"))
  }
}
