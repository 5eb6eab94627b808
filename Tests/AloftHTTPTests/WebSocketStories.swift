import AloftHTTPCodec
import Testing

import struct AloftAtomics.SplitMix64

/// Frames as RFC 6455 has them, and what a peer must not send.
struct WebSocketStories {
  /// What a parser has made of frames, as text.
  static func read(_ pieces: [[UInt8]], fromClient: Bool = true, max: Int = 1_000) -> String {
    var parser = WebSocketParser(fromClient: fromClient, messageMax: max)
    var events: [String] = []
    do throws(WebSocketFault) {
      for piece in pieces {
        var at = 0
        reading: while true {
          let event = try parser.next(piece.span.bytes, &at)
          let control = String(decoding: parser.control, as: UTF8.self)
          switch event {
          case .needsMore: break reading
          case .text: events.append("text " + String(decoding: parser.payload, as: UTF8.self))
          case .binary: events.append("binary \(parser.payload)")
          case .ping: events.append("ping " + control)
          case .pong: events.append("pong " + control)
          case .close(let code):
            events.append("close \(code.map { "\($0)" } ?? "-") \(control)")
            return events.joined(separator: "; ")
          }
        }
      }
    } catch {
      events.append("!\(error.code)")
    }
    return events.joined(separator: "; ")
  }

  static func frame(
    _ kind: WebSocketFrame.Kind, _ text: String, isFinal: Bool = true, mask: UInt32? = 0x1234_5678
  ) -> [UInt8] {
    var out: [UInt8] = []
    WebSocketFrame.write(
      kind, Array(text.utf8).span.bytes, isFinal: isFinal, mask: mask, into: &out)
    return out
  }

  @Test("The examples of section 5.7")
  func examples() {
    let hello: [UInt8] = [0x48, 0x65, 0x6C, 0x6C, 0x6F]
    let masked: [UInt8] = [0x37, 0xFA, 0x21, 0x3D, 0x7F, 0x9F, 0x4D, 0x51, 0x58]
    #expect(Self.frame(.text, "Hello", mask: nil) == [0x81, 5] + hello)
    #expect(Self.frame(.text, "Hello", mask: 0x3D21_FA37) == [0x81, 0x85] + masked)
    #expect(Self.read([[0x81, 0x85] + masked]) == "text Hello")
    let fragments: [UInt8] = [0x01, 3, 0x48, 0x65, 0x6C, 0x80, 2, 0x6C, 0x6F]
    #expect(Self.read([fragments], fromClient: false) == "text Hello")
    #expect(Self.read([[0x89, 5] + hello], fromClient: false) == "ping Hello")
    #expect(Self.read([[0x8A, 0x85] + masked]) == "pong Hello")
    #expect(WebSocketKey.answer(to: "dGhlIHNhbXBsZSBub25jZQ==") == "s3pPLMBiTxaQ9kYGzzhZRbK+xOo=")
    #expect(WebSocketKey.isKey("dGhlIHNhbXBsZSBub25jZQ==") && !WebSocketKey.isKey("dGhl"))
  }

  /// Each part of a text, and of what is between its fragments, however the bytes come.
  @Test func inPieces() {
    let bytes =
      Self.frame(.text, "grü", isFinal: false) + Self.frame(.ping, "?")
      + Self.frame(.text, "").prefix(0)
      + Self.frame(.continuation, "", isFinal: false) + Self.frame(.continuation, "ße")
      + Self.frame(.text, String(repeating: "x", count: 130)) + Self.frame(.close, "\u{3}\u{0}no")
    let wanted = "ping ?; text grüße; text \(String(repeating: "x", count: 130)); !1002"
    #expect(Self.read([bytes]) == wanted)
    #expect(Self.read(bytes.map { [$0] }) == wanted)
    for place in 0..<bytes.count { #expect(Self.read(bytes.cut(at: [place])) == wanted) }
  }

  static let faults: [(String, [UInt8], Int)] = [
    ("no mask", [0x81, 1, 0x61], 1002),
    ("a reserved bit", [0xC1, 0x80, 0, 0, 0, 0], 1002),
    ("a reserved opcode", [0x83, 0x80, 0, 0, 0, 0], 1002),
    ("a reserved control opcode", [0x8B, 0x80, 0, 0, 0, 0], 1002),
    ("a long ping", [0x89, 0xFE, 0, 126, 0, 0, 0, 0], 1002),
    ("a ping in fragments", [0x09, 0x80, 0, 0, 0, 0], 1002),
    ("a fragment of nothing", [0x80, 0x80, 0, 0, 0, 0], 1002),
    ("a message within another", [0x01, 0x80, 0, 0, 0, 0, 0x81, 0x80, 0, 0, 0, 0], 1002),
    ("two bytes for a length of one", [0x81, 0xFE, 0, 125, 0, 0, 0, 0], 1002),
    ("eight bytes for a length of two", [0x81, 0xFF, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 0, 0], 1002),
    ("a length below zero", [0x81, 0xFF, 0x80, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0], 1002),
    ("too much, by its length alone", [0x82, 0xFE, 0x03, 0xE9, 0, 0, 0, 0], 1009),
    ("half a character", [0x81, 0x81, 0, 0, 0, 0, 0xC3], 1007),
    ("half a surrogate", [0x81, 0x83, 0, 0, 0, 0, 0xED, 0xA0, 0x80], 1007),
    ("half a close code", [0x88, 0x81, 0, 0, 0, 0, 3], 1002),
    ("a close code that is never sent", [0x88, 0x82, 0, 0, 0, 0, 0x03, 0xED], 1002),
    ("a close reason that is no text", [0x88, 0x83, 0, 0, 0, 0, 0x03, 0xE8, 0xFF], 1007),
  ]

  @Test(arguments: faults.map { ($0.0, $0.1, $0.2) })
  func refuses(what: String, bytes: [UInt8], code: Int) {
    #expect(Self.read([bytes]) == "!\(code)", "\(what)")
    #expect(Self.read(bytes.map { [$0] }) == "!\(code)", "\(what)")
  }

  @Test("Close codes and reasons, and fragments that are too much together")
  func ends() {
    #expect(Self.read([[0x88, 0x80, 0, 0, 0, 0]]) == "close - ")
    var out: [UInt8] = []
    let long = String(repeating: "ü", count: 100)
    WebSocketFrame.write(.close, WebSocketFrame.closing(4_000, long).span.bytes, into: &out)
    #expect(Self.read([out], fromClient: false) == "close 4000 \(long.prefix(61))")
    let half = Self.frame(.text, String(repeating: "x", count: 600), isFinal: false)
    let rest = Self.frame(.continuation, String(repeating: "x", count: 401))
    #expect(Self.read([half + rest]) == "!1009")
  }

  /// Messages of all lengths, in random fragments with pings in between, cut at random.
  @Test(arguments: 0..<5)
  func random(seed: Int) {
    var dice = SplitMix64(seed: UInt64(seed))
    var (bytes, wanted): ([UInt8], [String]) = ([], [])
    for _ in 0..<10 {
      let length = [0, 1, 125, 126, 300, 66_000].randomElement(using: &dice)!
      let text = String(repeating: "\(length % 7)", count: length)
      var rest = Array(text.utf8)[...]
      var kind = WebSocketFrame.Kind.text
      repeat {
        let part = rest.prefix(Int.random(in: length / 4...length, using: &dice))
        rest = rest.dropFirst(part.count)
        let mask = UInt32.random(in: 0 ... .max, using: &dice)
        WebSocketFrame.write(
          kind, Array(part).span.bytes, isFinal: rest.isEmpty, mask: mask, into: &bytes)
        kind = .continuation
        if Bool.random(using: &dice) {
          bytes += Self.frame(.ping, "p")
          wanted.append("ping p")
        }
      } while !rest.isEmpty
      // A ping behind the last fragment comes behind the text.
      let pings = bytes.suffix(7) == Self.frame(.ping, "p")[...]
      wanted.insert("text " + text, at: wanted.count - (pings ? 1 : 0))
    }
    #expect(Self.read(bytes.cut(&dice), max: 70_000) == wanted.joined(separator: "; "))
  }
}
