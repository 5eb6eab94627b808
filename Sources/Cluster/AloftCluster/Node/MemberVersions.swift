import AloftMembership
import CAloftVersion

/// The releases that a node's peers run, and the lines that its log has about them.
struct MemberVersions {
  /// Gets a line for the log: a message, and the names and values of its particulars.
  typealias Log = (String, [(String, String)]) -> Void

  private static let release: String =
    [16, 8, 0].map { String(aloft__release() >> $0 & 0xFF) }.joined(separator: ".")
  /// Seldom enough to cost nothing among 254 members.
  private static let logIntervalNs: UInt64 = 500_000_000

  /// What each peer has said on its last link, by its name.
  private var reported: [String: MemberVersion] = [:]
  private var logged: [NodeID: MemberVersion] = [:]
  private var loggedForms: UInt8?
  private var logAt: UInt64?

  static func own(_ core: ClusterCore) -> MemberVersion {
    MemberVersion(release: release, formsMax: core.allowedForms)
  }

  /// The peer may have returned to a release that says nothing.
  mutating func linkUp(to name: String, isKnown: (String) -> Bool) {
    reported[name] = nil
    if reported.count > 2 * Int(NodeID.max) { reported = reported.filter { isKnown($0.key) } }
  }

  mutating func received(_ bytes: [UInt8], from name: String) {
    reported[name] = MemberVersion(bytes: bytes)
  }

  func all(in core: ClusterCore) -> [NodeID: MemberVersion] {
    core.state.members.reduce(into: [:]) { all, member in
      var version = MemberVersion(release: nil, formsMax: core.allowedForms(of: member))
      // Another node may have the name of one that has left.
      if member.status != .left {
        version = member.id == core.identity.id ? Self.own(core) : reported[member.name] ?? version
        version.formsMax = max(version.formsMax, core.state.forms)
      }
      all[member.id] = version
    }
  }

  /// Logs what has changed. Called at each tick.
  mutating func logChanges(in core: ClusterCore, to log: Log) {
    guard core.isMember else { return }
    // A new member waits, too: its peers have yet to tell it their versions.
    let due: UInt64 = logAt ?? core.now + Self.logIntervalNs
    logAt = core.now < due ? due : nil
    guard core.now >= due else { return }
    let versions: [NodeID: MemberVersion] = all(in: core)
    for member in core.state.living {
      guard let version = versions[member.id], version != logged[member.id] else { continue }
      logged[member.id] = version
      log(
        "a member's version",
        [
          ("name", member.name), ("version", version.release ?? "unknown"),
          ("formatVersionMax", "\(version.formsMax)"),
        ])
    }
    let former: UInt8? = exchange(&loggedForms, with: core.state.forms)
    guard former != loggedForms else { return }
    let present: (String, String) = ("formatVersion", "\(core.state.forms)")
    guard let former else { return log("the cluster's format version", [present]) }
    log("the cluster has switched its format version for good", [present, ("former", "\(former)")])
  }
}
