import AloftCluster
import AloftNode
import AloftOperations
import AloftSystem

/// The node's log: one line an event on standard error, as `key=value` or as JSON.
struct Log: Sendable {
  enum Format: String, CaseIterable { case text, json }

  /// The numbers are those of syslog.
  enum Level: Int, CaseIterable {
    case critical = 2
    case error, warning, notice, info, debug

    var name: String { "\(self)" }

    /// The full name for one that syslog or other programs shorten.
    static func name(_ written: String) -> String {
      let short = ["warn": "warning", "err": "error", "crit": "critical"]
      return short[written.lowercased()] ?? written
    }
  }

  let format: Format
  let node: String
  /// Less important events aren't written.
  let level: Level
  /// The journal reads a line's level from a number before it. JSON contains the level, and remains
  /// JSON.
  private let isJournal: Bool

  init(format: Format, level: Level = .info, node: String) {
    self.format = format
    self.level = level
    self.node = node
    isJournal = format == .text && Self.isJournal(2)
  }

  /// The variable may be inherited from another process: it names the file to which it refers
  /// (systemd.exec(5)).
  private static func isJournal(_ file: Int32) -> Bool {
    guard let value = unsafe getenv("JOURNAL_STREAM") else { return false }
    var status = stat()
    guard unsafe fstat(file, &status) == 0 else { return false }
    return unsafe String(cString: value) == "\(status.st_dev):\(status.st_ino)"
  }

  /// - Parameter particulars: names without spaces, and their values.
  func write(_ level: Level, _ message: String, _ particulars: [(String, String)] = []) {
    guard level.rawValue <= self.level.rawValue else { return }
    let lost = Output.error.takeLost()
    if lost > 0 { say(.warning, "lines of this log were lost", [("lines", "\(lost)")]) }
    say(level, message, particulars)
  }

  private func say(_ level: Level, _ message: String, _ particulars: [(String, String)]) {
    var time = timespec()
    unsafe clock_gettime(CLOCK_REALTIME, &time)
    let line = line(level, message, particulars, at: time)
    Output.error.say((isJournal ? "<\(level.rawValue)>" : "") + line)
  }

  func line(
    _ level: Level, _ message: String, _ particulars: [(String, String)], at time: timespec
  ) -> String {
    let fields =
      [
        ("time", TimeOfDay.timestamp(time)), ("level", level.name), ("message", message),
        ("node", node),
      ]
      + particulars
    switch format {
    case .json: return JSONOutput.object(fields.map { ($0.0, .text($0.1)) }).description
    case .text:
      return fields.map { "\($0)=\(Self.isPlain($1) ? $1 : JSONOutput.text($1).description)" }
        .joined(separator: " ")
    }
  }

  private static func isPlain(_ text: String) -> Bool {
    !text.isEmpty && text.utf8.allSatisfy { $0 > 0x20 && $0 < 0x7F && $0 != 0x22 && $0 != 0x3D }
  }
}

extension Log {
  /// An event of the cluster.
  func write(_ event: Node.Event, hasStore: Bool) {
    switch event {
    case .joined: write(.info, "joined the cluster")
    case .up(let peer): write(.info, "a node is up", Self.of(peer))
    case .suspected(let peer): write(.notice, "a node is silent", Self.of(peer))
    case .cleared(let peer): write(.notice, "a silent node has answered again", Self.of(peer))
    case .dead(let peer): write(.warning, "a node is dead", Self.of(peer))
    case .down(let peer): write(.warning, "the cluster has declared a node down", Self.of(peer))
    case .left(let peer): write(.notice, "a node has left", Self.of(peer))
    case .slotsChanged: write(.debug, "slots have changed owners")
    case .accepting(let isAccepting):
      write(isAccepting ? .notice : .error, Node.acceptance(isAccepting, hasStore: hasStore))
    case .refused(ClusterNode.storeAddress, let reason):
      write(.error, "the store has a fault", [("why", reason)])
    case .refused(let address, let reason):
      write(.warning, "a link was refused", [("address", address), ("why", reason)])
    case .stopped(let reason): write(.critical, "the node has stopped", [("why", reason)])
    }
  }

  func write(_ news: LinkNews) {
    let fields: [(String, String)] = [("member", news.member), ("address", news.address)]
    switch news.change {
    case .stalled: write(.warning, "a link carries heartbeats but no data, and is replaced", fields)
    case .broken: write(.error, "a link doesn't work: check the path's firewalls and MTU", fields)
    case .mended: write(.notice, "a link works again", fields)
    }
  }

  func write(_ news: OverloadNews) {
    let fields: [(String, String)] = [("queue", news.queue), ("refused", "\(news.refused)")]
    guard news.isOverloaded else { return write(.notice, "an overload is over", fields) }
    write(.warning, "a queue is overloaded: requests that wait too long fail as busy", fields)
  }

  func write(_ news: DiskSpaceNews) {
    let fields: [(String, String)] = [("data", news.directory), ("free", "\(news.freeBytes)")]
    guard news.isLow else { return write(.notice, "the disk has room again", fields) }
    let why: String =
      "it needs \(news.neededBytes >> 20) MiB and room for a snapshot; while most voters have "
      + "less, writes are refused as busy"
    write(.error, "the disk is nearly full: make room on it", fields + [("why", why)])
  }

  private static func of(_ peer: Node.Peer) -> [(String, String)] {
    [("peer", "\(peer.node)"), ("incarnation", "\(peer.incarnation)")]
  }
}
