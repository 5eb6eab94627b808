/// Tells a session from an earlier one of the same name, which has the same ID.
///
/// It isn't stored: a node knows the creations that it has applied, and not those that it has from
/// a snapshot or an image.
struct SessionLineage {
  /// What a session's readers may still need when its name has been taken.
  struct Predecessor {
    let principal: Principal
    /// From its creation to its end.
    let versions: ClosedRange<UInt64>
    let events: SessionEvents
  }

  /// Readers fetch the last events within moments. Twice this size is kept at most.
  private static let predecessorBytesMax: Int = 4 << 20
  /// What a predecessor, and each of its events, takes beside the events' bytes.
  private static let overheadBytes: Int = 64

  /// By record; 0 where it isn't known.
  var creations: RecordTable<UInt64> = .init(blank: 0)
  private var recent: [SessionID: [Predecessor]] = [:]
  private var recentBytes: Int = 0
  private var older: [SessionID: [Predecessor]] = [:]

  /// The version with which the session in that record was created; 0 if that isn't known.
  subscript(number: UInt32) -> UInt64 {
    get { creations[number] }
    set { if newValue == 0 { creations.reset(number) } else { creations[number] = newValue } }
  }

  mutating func add(_ predecessor: Predecessor, of id: SessionID) {
    if recentBytes > Self.predecessorBytesMax { (older, recent, recentBytes) = (recent, [:], 0) }
    recent[id, default: []].append(predecessor)
    recentBytes += predecessor.events.events.reduce(Self.overheadBytes) {
      $0 + $1.count + Self.overheadBytes
    }
  }

  /// The earlier session with this ID that has had this version.
  func predecessor(of id: SessionID, at version: UInt64) -> Predecessor? {
    [older[id] ?? [], recent[id] ?? []].joined().first { $0.versions.contains(version) }
  }
}
