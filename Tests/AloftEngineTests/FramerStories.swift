import AloftEngine
import AloftSim
import Testing

/// The program's own framing gives the same frames, however the input is cut.
struct FramerStories {
  /// A frame has "<<" and its length, which is known early.
  private enum Counted: Framer {
    static var frameBytesMax: Int { 20 }

    static func frameLength(of input: RawSpan) -> Int? {
      input.withUnsafeBytes { $0.count < 3 ? nil : Int($0[2]) }
    }
  }

  /// A frame ends where the next one begins, which is known late.
  private enum Marked: Framer {
    static var frameBytesMax: Int { 20 }

    static func frameLength(of input: RawSpan) -> Int? {
      input.withUnsafeBytes { bytes in
        bytes.indices.dropFirst().dropLast().first { bytes[$0] == 60 && bytes[$0 + 1] == 60 }
      }
    }
  }

  @Test(arguments: [false, true], [1, 2, 3, 5, 7, 19, 100])
  func pieces(isMarked: Bool, size: Int) throws {
    var options = ConnectionOptions()
    options.framer = isMarked ? Marked.self : Counted.self
    let settings: ConnectionSettings = try options.validated()
    let scene = try Scene()
    let server = Script(scene.loop) { $0 = settings }
    scene.listen(server)
    let peer: SimPeer = scene.world.connectPeer(to: scene.address)
    let lengths: [UInt8] = [3, 18, 4, 3, 3, 11, 30]
    let input: [UInt8] = lengths.flatMap { [60, 60, $0] + Array(3..<$0) }
    for start in stride(from: 0, to: input.count, by: size) {
      peer.send(Array(input[start...].prefix(size)))
      scene.run(2)
    }
    #expect(server.told().dropLast() == [.opened] + lengths.dropLast().map { .received(Int($0)) })
    #expect(server.received() == input.dropLast(30))
    #expect((21...30).contains { server.reason() == .frameTooLarge($0) })
    scene.end()
  }

  @Test("A connection's state and its handler's settings stay as small")
  func memory() {
    #expect(MemoryLayout<ConnectionState>.stride == 64)
    #expect(MemoryLayout<ConnectionSettings>.stride == 40)
  }
}
