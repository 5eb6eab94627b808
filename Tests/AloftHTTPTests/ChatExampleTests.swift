import Aloft
import Foundation
import Testing
import var TestSupport.productsUnderTest

/// The examples of a chat, each as a process of its own with two who talk.
@Suite(.timeLimit(.minutes(2))) struct ChatExampleTests {
  private static let products = productsUnderTest

  @Test("Who is in the chat hears everybody, and what is written stays as it is")
  func chat() async throws {
    try await talk(Self.products.appendingPathComponent("example-chat"), ["0"])
  }

  @Test("The chat in C does the same, with the same page")
  func chatInC() async throws {
    let root = URL(fileURLWithPath: #filePath).deletingLastPathComponent()
      .deletingLastPathComponent().deletingLastPathComponent().path
    let program = FileManager.default.temporaryDirectory
      .appendingPathComponent("aloft-webchat-\(UUID().uuidString)")
    defer { try? FileManager.default.removeItem(at: program) }
    let compiler = Process()
    compiler.executableURL = URL(fileURLWithPath: "/usr/bin/env")
    compiler.arguments = [
      "cc", "-std=c11", "-Wall", "-Wextra", "-Werror", "-pedantic", "-I", "\(root)/include",
      "\(root)/Benchmarks/Examples/example-webchat-c/webchat.c", "-o", program.path, "-L",
      Self.products.path, "-lAloftC", "-Wl,-rpath,\(Self.products.path)",
    ]
    try compiler.run()
    compiler.waitUntilExit()
    try #require(compiler.terminationStatus == 0)
    try await talk(program, ["\(root)/Benchmarks/Examples/example-chat/chat.html", "127.0.0.1:0"])
  }

  private func talk(_ program: URL, _ arguments: [String]) async throws {
    let (process, from) = (Process(), Pipe())
    process.executableURL = program
    process.arguments = arguments
    process.standardInput = FileHandle.nullDevice
    process.standardOutput = from
    try process.run()
    defer { process.terminate() }
    let line = String(decoding: from.fileHandleForReading.availableData, as: UTF8.self)
    let port = try #require(line.split(separator: ":").last?.prefix { $0.isNumber })
    let address = SocketAddress("127.0.0.1", try #require(UInt16(port)))

    try await Runtime.with { runtime in
      let page = Client(try await runtime.connect(to: address))
      try await page.send("GET / HTTP/1.1|Host: x|Connection: close||")
      #expect(try await page.receive().contains("<title>Aloft chat</title>"))
      let anna = try await SocketStories.Peer(try await runtime.connect(to: address), "/chat")
      try await anna.send("anna")
      #expect(try await anna.receive() == "anna is here")
      let bert = try await SocketStories.Peer(try await runtime.connect(to: address), "/chat")
      try await bert.send("<i>bert")
      for each in [anna, bert] { #expect(try await each.receive() == "<i>bert is here") }
      try await anna.send("hello & <script>")
      for each in [anna, bert] { #expect(try await each.receive() == "anna: hello & <script>") }
      await bert.client.close()
      #expect(try await anna.receive() == "<i>bert has left")
    }
    process.terminate()
    process.waitUntilExit()
    #expect(process.terminationStatus == 0)
  }
}
