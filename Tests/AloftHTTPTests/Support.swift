import AloftHTTPCodec

import struct AloftAtomics.SplitMix64

extension [UInt8] {
  /// The bytes in pieces that end at `cuts`, which rise.
  func cut(at cuts: [Int]) -> [[UInt8]] {
    zip([0] + cuts, cuts + [count]).map { Array(self[$0..<$1]) }
  }

  /// In pieces of random lengths, some of them empty.
  func cut(_ dice: inout SplitMix64) -> [[UInt8]] {
    let cuts = (0..<Int.random(in: 0...4, using: &dice))
      .map { _ in Int.random(in: 0...count, using: &dice) }
    return cut(at: cuts.sorted())
  }
}

/// What a parser has made of some bytes, as text: `GET /a host=x; body=abc; end`.
struct Reading: Hashable, CustomStringConvertible {
  var events = ""
  var refusal: HTTPError?

  var description: String { events + (refusal.map { "!\($0)" } ?? "") }

  init(_ pieces: [[UInt8]], _ limits: HTTPRequestParser.Limits = .init()) {
    var parser = HTTPRequestParser(limits)
    var head = HTTPRequestHead()
    var body: [UInt8] = []
    do throws(HTTPError) {
      for piece in pieces {
        var at = 0
        reading: while true {
          switch try parser.next(piece.span.bytes, &at, into: &head) {
          case .needsMore: break reading
          case .head:
            body = []
            events += "\(head.method) \(head.target)"
            for (name, value) in head.fields { events += " \(name)=\(value)" }
            events += "; "
          case .body(let range): body += piece[range]
          case .end:
            if !body.isEmpty { events += "body=\(String(decoding: body, as: UTF8.self)); " }
            for (name, value) in parser.trailers { events += "\(name)=\(value); " }
            events += "end; "
          }
        }
        precondition(at == piece.count, "it wants more, and has left some")
      }
    } catch {
      refusal = error
    }
  }
}
