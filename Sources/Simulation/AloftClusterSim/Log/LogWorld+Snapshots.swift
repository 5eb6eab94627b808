import AloftMembership
import AloftRaft

extension LogWorld {
  /// Passes the start of what is left of a snapshot, and the rest later, so that faults come in
  /// between. The sizes of the parts and the pauses vary with the index.
  func passPart(of rest: ArraySlice<UInt8>, index: UInt64, to node: LogNode) {
    let part: ArraySlice<UInt8> = rest.prefix(rest.count / 2 + 1 + Int(index * 37 % 100))
    let isLast: Bool = part.count == rest.count
    node.member?.snapshotMade(
      index, Array(part), at: UInt64(rest.startIndex), isLast: isLast, now: now)
    if isLast {
      result.snapshots += 1
    } else {
      let number = Int(node.id.rawValue)
      agenda.add(
        .snapshot(number, life: node.life, index: index, rest.dropFirst(part.count)),
        at: now + index % 7 * 300_000)
    }
    drain(node)
  }
}
