package import AloftLog
import AloftMembership
import AloftPostgres
import AloftSession

extension Restoring {
  /// Of sessions that are in memory together.
  private static var batchBytes: Int { 128 << 20 }

  /// Puts a backup into the store of these options, in which no node of that cluster has run yet.
  package static func restore(
    _ file: String, intoStoreOf options: NodeOptions
  ) throws(NodeError) -> RestoredState {
    guard let location: StoreLocation = try options.storeLocation() else {
      throw NodeError("the options name no store: set one, or restore into a data directory")
    }
    var reader: BackupReader = try BackupReader(file)
    let (head, secret): (BackupHead, [UInt8]) = (reader.head, reader.secret)
    var total: UInt64?
    var parts: [Int] = Array(repeating: 0, count: Slot.count)
    do {
      try PostgresStore(location, silence: .seconds(120)).restore(
        index: next(after: head.index, since: head.time),
        entry: secret.isEmpty ? nil : [LogEntryKind.sessionSecret] + secret
      ) {
        guard total == nil else { return nil }
        let batch: SessionStore = SessionStore()
        while total == nil, batch.totalBytes < batchBytes {
          switch try reader.next() {
          case .piece(let bytes): try batch.add(piece: bytes)
          case .end(let sessions): total = sessions
          }
        }
        return images(of: batch, after: &parts)
      }
    } catch let error as PostgresError {
      throw NodeError("the store (\(location.database)) can't be used: \(error)")
    } catch {
      throw error as? NodeError
        ?? NodeError("\(file) has sessions of a later version: restore it with that version")
    }
    return RestoredState(
      cluster: 0, former: head.cluster, index: head.index, sessions: total ?? 0, time: head.time)
  }

  /// - Parameter parts: by slot, the number of parts that its image has so far.
  private static func images(of batch: SessionStore, after parts: inout [Int]) -> [SlotImage] {
    parts.indices.flatMap { number -> [SlotImage] in
      let slot: Slot = Slot(rawValue: UInt16(number))
      guard batch.count(slot: slot) > 0 else { return [] }
      let image: [SlotImage] = batch.image(of: slot, firstPart: parts[number])
      parts[number] += image.count
      return image
    }
  }
}
