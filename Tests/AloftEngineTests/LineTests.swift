import AloftEngine
import Testing

/// Lines of text, in whatever pieces they come.
struct LineTests {
  /// Feeds the pieces to a loop one turn after the other, and ends; answers the lines that came.
  private static func run(_ pieces: [ArraySlice<UInt8>], max: UInt32) throws -> ([String], Script) {
    let scene = try Scene()
    let server = Script(scene.loop) {
      $0.framing = .lines(max: max)
      $0.atEnd = .allowsUnterminatedLine
    }
    var got: [String] = []
    server.onReceived = { _, bytes in got.append(String(decoding: bytes, as: UTF8.self)) }
    scene.listen(server)
    let peer = scene.world.connectPeer(to: scene.address)
    scene.run(1)
    for piece in pieces {
      peer.send(Array(piece))
      scene.run(1)
    }
    peer.finish()
    scene.run(1)
    scene.end()
    return (got, server)
  }

  @Test("Lines end with LF or CR LF, wherever the stream is cut, and the last may be allowed none")
  func everySplit() throws {
    let stream = Array("one\r\n\ntwo\n\r\na\rb\r\r\nlast".utf8)
    for first in 0...stream.count {
      for second in first...stream.count {
        let pieces = [stream[..<first], stream[first..<second], stream[second...]]
        let got = try Self.run(pieces.filter { !$0.isEmpty }, max: 5).0
        #expect(got == ["one", "", "two", "", "a\rb\r", "last"], "\(first), \(second)")
      }
    }
  }

  @Test("A long line comes byte by byte, and leaves room for the next")
  func singly() throws {
    let long = String(repeating: "abcdefg", count: 200)
    let stream = Array("\(long)\nx\r\n\(long)\r\n".utf8)
    let got = try Self.run(stream.indices.map { stream[$0...$0] }, max: 1_400).0
    #expect(got == [long, "x", long])
  }

  @Test(
    "A line above the limit ends the connection, whether its end has come or not",
    arguments: ["12345\n123456\n", "12345\r\n1234567", "12345\n123456\r\n", "12345\n123456"])
  func tooLong(text: String) throws {
    let stream = Array(text.utf8)
    for cut in 0..<stream.count {
      let pieces = [stream[..<cut], stream[cut...]].filter { !$0.isEmpty }
      let (got, server) = try Self.run(pieces, max: 5)
      #expect(got == ["12345"], "\(cut)")
      guard case .frameTooLarge(let count) = server.reason() else {
        Issue.record("\(cut): \(String(describing: server.reason()))")
        continue
      }
      #expect(count > 5)
    }
  }

  @Test("Behind setHandler from within a line, bytes are the new handler's", arguments: [5, 9, 12])
  func upgrade(cut: Int) throws {
    let scene = try Scene()
    let raw = Script(scene.loop)
    let lines = Script(scene.loop) { $0.framing = .lines(max: 100) }
    lines.onReceived = { id, _ in scene.loop.connections.setHandler(id, raw) }
    scene.listen(lines)
    let peer = scene.world.connectPeer(to: scene.address)
    scene.run(1)
    let stream = Array("upgrade\r\nraw\nbytes".utf8)
    for piece in [stream[..<cut], stream[cut...]] {
      peer.send(Array(piece))
      scene.run(1)
    }
    #expect(lines.received() == Array("upgrade".utf8))
    #expect(raw.received() == Array("raw\nbytes".utf8))
    scene.end()
  }
}
