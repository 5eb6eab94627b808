/// A peer's acknowledged messages that the client doesn't take yet.
///
/// They aren't acknowledged, so the sender keeps them, too, and reports them if this process ends
/// first. It also stops sending at its `unacknowledgedMax`, which limits this memory.
struct WithheldMessages {
  struct Entry {
    let kind: UInt8
    let bytes: [UInt8]
  }

  private var byStream: [UInt16: [Entry]] = [:]

  var streams: [UInt16] { byStream.keys.sorted() }

  mutating func append(_ entry: Entry, to stream: UInt16) {
    byStream[stream, default: []].append(entry)
  }

  mutating func removeAll(on stream: UInt16) -> [Entry] {
    byStream.removeValue(forKey: stream) ?? []
  }
}
