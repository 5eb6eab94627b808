import AloftClientCore
import AloftMembership
import AloftSession
import Synchronization

/// Follows the frames of one client on its own loop, so that reads can be answered there. It keeps
/// no bytes and checks nothing: a frame in parts or a malformed one is left to the home loop.
package struct FrameFilter {
  /// Bytes of the current frame that are still to come.
  private var remaining: Int = 0
  /// The next frame's length, as far as it has come.
  private var length: Int = 0
  private var lengthBytes: Int = 0

  package init() {}

  /// Appends the bytes to `rest`, except for the whole frames for which `take` returns true.
  package mutating func filter(
    _ bytes: UnsafeRawBufferPointer, into rest: inout [UInt8],
    take: (UnsafeRawBufferPointer) -> Bool
  ) {
    var copied: Int = 0
    var at: Int = remaining
    while at < bytes.count {
      length |= unsafe Int(bytes[at]) << (8 * lengthBytes)
      lengthBytes += 1
      at += 1
      guard lengthBytes == 4 else { continue }
      let end: Int = at + length
      if at >= 4, end <= bytes.count, unsafe take(.init(rebasing: bytes[at..<end])) {
        unsafe rest.append(contentsOf: bytes[copied..<at - 4])
        copied = end
      }
      at = end
      length = 0
      lengthBytes = 0
    }
    remaining = at - bytes.count
    unsafe rest.append(contentsOf: UnsafeRawBufferPointer(rebasing: bytes[copied...]))
  }
}

extension SessionRelay {
  /// The answer to a client's frame, if that is a linearizable read and the cache has the session.
  func answer(_ frame: UnsafeRawBufferPointer, of grant: ClientGrant) -> [UInt8]? {
    var frame: UnsafeRawBufferPointer = unsafe frame
    guard unsafe frame.first == ClientFrameKind.query.rawValue, let keys,
      let principal: Principal = unsafe grant.takePrincipal(from: &frame, keys)
    else { return nil }
    var reader = unsafe ByteReader(frame)
    guard (try? reader.byte()) != nil, let number = try? reader.word(),
      (try? reader.word()) != nil, let text = try? unsafe reader.raw(SessionKeys.textLength),
      (try? reader.byte()) == ClientQuery.read.rawValue, reader.remaining == 16,
      let id = unsafe keys.id(characters: text)
    else { return nil }
    var answer: [UInt8]?
    _ = readNow(id, principal, .linearizable) { view in
      var frame = ByteWriter(.answer, capacity: unsafe 64 + view.bytes.count)
      frame.put(number)
      frame.put(max(knownIndex.load(ordering: .relaxed), view.version >> 16))
      frame.put(raw: SessionWire.answer(SessionOutcome(.done, version: view.version), view))
      answer = frame.finish()
    }
    return answer
  }
}
