import AloftEngine
import AloftLog
import AloftMembership
import AloftUV
import Glibc

// Writes to a log of one member as fast as it goes, until it is killed, and says which entries were
// acknowledged: eight bytes of standard output for each, the least first.
//
// usage: log-writer DIRECTORY

/// Entries are numbers; touched on the home loop only.
final class Writer: ReplicatedLogClient, @unchecked Sendable {
  // @unchecked: see above.
  var log: (any NodeLog)?
  private var last: UInt64 = 0
  private var underWay: Set<UInt64> = []

  func apply(index: UInt64, term: Term, entry: UnsafeRawBufferPointer) {
    last = max(last, UInt64(littleEndian: entry.loadUnaligned(as: UInt64.self)))
  }

  func restore(index: UInt64, snapshot: UnsafeRawBufferPointer) {
    last = UInt64(littleEndian: snapshot.loadUnaligned(as: UInt64.self))
  }

  /// One entry that stands for all, as the tests' members read it, and large enough to be written
  /// for a while.
  func makeSnapshot(index: UInt64) -> [UInt8]? {
    bytes(of: last) + [0, 0, 32, 0] + [UInt8](repeating: 1, count: 2 << 20)
  }

  func leaderChanged(leader: NodeID?, term: Term, isSelf: Bool) { if isSelf { write() } }

  func proposed(token: UInt64, _ outcome: LogOutcome) {
    underWay.remove(token)
    guard case .committed = outcome else { return }
    let bytes = bytes(of: token)
    guard Glibc.write(1, bytes, bytes.count) == bytes.count else { exit(1) }
    write()
  }

  func send(to: NodeID, message: UnsafeRawBufferPointer) {}
  func membersChanged(_ members: [LogMember]) {}

  func ended(reason: String) { complain(reason) }

  private func write() {
    while underWay.count < 64 {
      let number = max(last, underWay.max() ?? 0) + 1
      underWay.insert(number)
      log?.propose(
        bytes(of: number) + [UInt8](repeating: 7, count: Int(number % 900)), token: number)
    }
  }

  private func bytes(of number: UInt64) -> [UInt8] {
    (0..<8).map { UInt8(truncatingIfNeeded: number >> (8 * $0)) }
  }
}

func complain(_ text: String) -> Never {
  let bytes = Array((text + "\n").utf8)
  _ = Glibc.write(2, bytes, bytes.count)
  exit(2)
}

@main struct Main {
  static func main() throws {
    let words = CommandLine.arguments
    guard words.count == 2 else {
      fatalError("usage: log-writer DIRECTORY")
    }
    var options = LoopGroupOptions()
    options.connectionsMax = 16
    let group = try LoopGroup(options)
    let loop = group.loops[0]
    loop.executeUnrefused {
      var options = RaftLogOptions(node: NodeID(rawValue: 1), directory: words[1])
      options.bootstraps = true
      (options.segmentBytes, options.snapshotEntries, options.reserveBytes) = (1 << 20, 500, 0)
      let writer = Writer()
      do throws(RaftLogError) {
        writer.log = try MemberLog(options, on: loop, client: writer)
      } catch {
        complain(error.message)
      }
    }
    while true { pause() }
  }
}
