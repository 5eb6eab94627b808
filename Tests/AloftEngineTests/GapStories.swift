import AloftEngine
import AloftSim
import Testing

/// A program that ignores the results of its writes: its peer gets all, in order, or a reset.
struct GapStories {
  enum Form: CaseIterable {
    case lines, lengthPrefixed, custom

    private enum TwoBytes: Framer {
      static func frameLength(of input: RawSpan) -> Int? { 2 }
    }

    func settings() throws -> ConnectionSettings {
      var options: ConnectionOptions = ConnectionOptions()
      switch self {
      case .lines: options.lineBytesMax = 10
      case .lengthPrefixed: options.framing = .lengthPrefixed(max: 10)
      case .custom: options.framer = TwoBytes.self
      }
      return try options.validated()
    }

    /// A message that begins with the byte.
    func message(_ byte: UInt8) -> [UInt8] {
      self == .lengthPrefixed ? [0, 0, 0, 1, byte] : [byte, 0x0A]
    }
  }

  /// A server that answers each message with many copies of its first byte.
  private struct Stage {
    let scene: Scene
    let server: Script
    let peer: SimPeer

    init(
      _ form: Form, answerBytes: Int, _ change: (inout ConnectionSettings) -> Void = { _ in }
    ) throws {
      var settings: ConnectionSettings = try form.settings()
      change(&settings)
      scene = try Scene()
      server = Script(scene.loop) { $0 = settings }
      server.onReceived = { [loop = scene.loop] id, bytes in
        let answer: [UInt8] = Array(repeating: bytes[0], count: answerBytes)
        _ = answer.withUnsafeBytes { loop.writer.writeForProgram(id, $0) }
      }
      server.onEnded = { [loop = scene.loop] in loop.connections.close($0) }
      scene.listen(server)
      peer = scene.world.connectPeer(to: scene.address)
      scene.run(1)
    }

    var handled: Int {
      server.told().count { if case .received = $0 { true } else { false } }
    }
  }

  private static let numbers: [UInt8] = Array(20..<60)

  @Test(
    "Requests wait while the output is above its high-water mark, and all are answered in order",
    arguments: Form.allCases, [0, 33])
  func pipelined(form: Form, cut: Int) throws {
    let stage: Stage = try Stage(form, answerBytes: 50_000) { $0.queuedMax = 128 << 10 }
    let requests: [UInt8] = Self.numbers.flatMap(form.message)
    stage.peer.reads = false
    for piece in [requests[..<cut], requests[cut...]] {
      stage.peer.send(Array(piece))
      stage.scene.run(10)
    }
    stage.peer.finish()
    stage.scene.run(10)
    #expect(stage.handled < Self.numbers.count)
    stage.peer.reads = true
    stage.scene.run(2_000)
    expectSame(stage.peer.received, Self.numbers.flatMap { Array(repeating: $0, count: 50_000) })
    #expect(stage.peer.hasEnded && stage.server.reason() == .local)
    stage.scene.end()
  }

  @Test("That holds for answers that are larger than the whole queue")
  func largeAnswers() throws {
    let stage: Stage = try Stage(.lines, answerBytes: 30_000) {
      ($0.lowWater, $0.highWater, $0.queuedMax) = (8_000, 8_000, 8_000)
    }
    stage.peer.reads = false
    stage.peer.send(Self.numbers.flatMap(Form.lines.message))
    stage.scene.run(10)
    stage.peer.reads = true
    stage.scene.run(2_000)
    expectSame(stage.peer.received, Self.numbers.flatMap { Array(repeating: $0, count: 30_000) })
    stage.scene.end()
  }

  @Test("Requests that wait when their peer resets are handled before the end is reported")
  func resetWhileHeld() throws {
    let stage: Stage = try Stage(.lines, answerBytes: 50_000)
    stage.peer.reads = false
    stage.peer.send(Self.numbers.flatMap(Form.lines.message))
    stage.scene.run(10)
    #expect(stage.handled < Self.numbers.count)
    stage.peer.reset()
    stage.scene.run(100)
    #expect(stage.server.received() == Self.numbers && stage.server.reason() != nil)
    stage.scene.end()
  }

  @Test("Without writable, a refused write resets, unless it may skip", arguments: [false, true])
  func refused(skips: Bool) throws {
    let stage: Stage = try Stage(.lines, answerBytes: 0) { $0.skipsWhenFull = skips }
    stage.peer.reads = false
    var last: WriteResult = .accepted
    stage.scene.on(stage.scene.loop, run: 10) {
      let part: [UInt8] = Array(repeating: 1, count: 100_000)
      for _ in 0..<1_000 where last == .accepted {
        last = part.withUnsafeBytes {
          stage.scene.loop.writer.writeForProgram(stage.server.ids[0], $0)
        }
      }
    }
    #expect(last == (skips ? .wouldBlock : .closed))
    #expect(stage.server.reason() == (skips ? nil : .system(errno: 105)))
    stage.peer.reads = true
    stage.scene.run(100)
    #expect((stage.peer.error == 0) == skips && !stage.peer.hasEnded)
    stage.scene.end()
  }

  @Test("A peer that finishes within a message is reset", arguments: Form.allCases)
  func unfinished(form: Form) throws {
    for count in 1..<form.message(21).count {
      let stage: Stage = try Stage(form, answerBytes: 1)
      stage.peer.send(form.message(20) + form.message(21).prefix(count))
      stage.peer.finish()
      stage.scene.run(10)
      #expect(stage.handled == 1 && !stage.server.told().contains(.ended))
      #expect(stage.server.reason() == .unfinishedMessage)
      #expect(stage.peer.error != 0 && !stage.peer.hasEnded)
      stage.scene.end()
    }
  }

  @Test(
    "A time-out and the loop's end reset a connection, unless it has finished writing",
    arguments: [CloseReason.idleTimeout, .shutdown], [false, true])
  func cutOff(reason: CloseReason, hasFinished: Bool) throws {
    let stage: Stage = try Stage(.lines, answerBytes: 10) { $0.idleTimeout = 500 }
    stage.peer.send(Form.lines.message(20))
    stage.scene.run(10)
    if hasFinished {
      stage.scene.on(stage.scene.loop) {
        stage.scene.loop.writer.finishWriting(stage.server.ids[0])
      }
    }
    if reason == .shutdown { stage.scene.loop.requestStop() }
    stage.scene.run(1_000)
    #expect(stage.server.reason() == reason)
    #expect(stage.peer.hasEnded == hasFinished && (stage.peer.error == 0) == hasFinished)
    stage.scene.end()
  }
}
