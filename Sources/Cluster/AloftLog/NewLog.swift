import AloftMembership
import AloftRaft
import AloftSystem

/// A log that is written while no node runs, by a restore, a recovery or a conversion. It blocks.
final class NewLog {
  private let node: NodeID
  private let directory: LogDirectory
  private let files: LogFiles
  private var copy = LogCopy()

  /// - Parameter path: a directory that is missing or empty.
  init(_ path: String, of node: NodeID) throws(NodeError) {
    let options = RaftLogOptions(node: node, directory: path)
    do throws(RaftLogError) {
      directory = try LogDirectory(options, isOurs: LogRecovery.isOurs)
    } catch {
      throw NodeError(error.message)
    }
    self.node = node
    files = LogFiles(directory, LogRoom(directory, options), isPatient: false)
  }

  /// Begins the state as of an entry.
  /// - Parameter changedAt: the entry of the members' last change.
  func beginSnapshot(index: UInt64, term: UInt64, changedAt: UInt64, members: LogMembers) {
    copy.beginSnapshot(
      SnapshotHead(
        index: index, term: term, changedAt: changedAt, members: members, length: 0,
        pieceBytes: MemberOptions(id: node).pieceBytes))
  }

  /// Adds bytes to that state.
  func append(state bytes: [UInt8]) throws(NodeError) { try carryOut(copy.append(bytes)) }

  /// Adds the next entry behind the state.
  func append(_ entry: LogEntry) { copy.entries.append(entry) }

  /// Writes the rest, with the member's term and vote, and releases the directory.
  func finish(_ pledge: Pledge) throws(NodeError) {
    copy.pledge = pledge
    try carryOut(copy.finish())
    guard directory.write("") else {
      throw SmallFile.error("\(directory.path) can't be written to", Self.remedy)
    }
    directory.close()
  }

  static let remedy: String = "make room on its disk, and try again"

  private func carryOut(_ steps: [DiskStep]) throws(NodeError) {
    do throws(DiskFailure) {
      _ = try files.carryOut(steps)
    } catch {
      throw NodeError("the log can't be written (\(error.text)): \(Self.remedy)")
    }
  }
}
