import AloftQueue

/// Acknowledged messages for a peer that is stopping. They have never been sent, so its next
/// process can get them without a duplicate.
@safe
final class ParkedMessages {
  private var streams: [UInt16: OutStream] = [:]

  deinit { _ = removeAll() }

  func bytes(on stream: UInt16) -> Int { Int(streams[stream]?.queuedBytes ?? 0) }

  /// Takes ownership of the block.
  func append(_ waiting: Waiting, to stream: UInt16) {
    streams[stream, default: OutStream()].append(waiting)
  }

  /// Moves them to a new peer, whose first link numbers them.
  func move(to state: UnsafeMutablePointer<PeerState>) {
    for (number, parked) in streams { unsafe state.pointee.out.find(number).pointee = parked }
    streams = [:]
  }

  /// Returns how many there were on each stream.
  func removeAll() -> [UInt16: Int] {
    defer { streams = [:] }
    return streams.mapValues { parked in
      var stream: OutStream = parked
      return stream.removeAll()
    }
  }
}
