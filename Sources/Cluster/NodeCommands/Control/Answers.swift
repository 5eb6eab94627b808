import AloftNode
import AloftOperations

/// The answers of the control socket about a node: lines for people and scripts, or JSON.
struct Answers {
  let name: String
  let standing: NodePlace.Standing
  /// Nil before it was admitted, and after its end.
  let status: Node.Status?

  private var leader: String? {
    status.flatMap { status in status.members.first { $0.node == status.leader }?.name }
  }

  private var state: String {
    switch standing {
    case .joining: "joining"
    case .member: status == nil ? "ended" : "running"
    case .stopping: "stopping"
    case .ended: "ended"
    }
  }

  /// One line each, with a name and a value.
  private var facts: [(String, JSONOutput)] {
    let living: Int = status?.members.count { $0.state == .up } ?? 0
    var facts: [(String, JSONOutput)] = []
    facts.append(("node", Self.number(status?.node)))
    facts.append(("incarnation", .text("\(status?.incarnation ?? 0)")))
    facts.append(("member", .bool(status?.isMember ?? false)))
    facts.append(("accepting", .bool(status?.isAccepting ?? false)))
    facts.append(("leader", leader.map { JSONOutput.text($0) } ?? .null))
    facts.append(("term", Self.number(status?.term)))
    facts.append(("epoch", Self.number(status?.epoch)))
    facts.append(("members", Self.number(living)))
    facts.append(("deaths-borne", Self.number(status?.deathsBorne)))
    facts.append(("name", .text(name)))
    facts.append(("state", .text(state)))
    facts.append(("version", .text(aloftVersion)))
    let members: [Node.Member] = status?.members.filter { $0.state != .left } ?? []
    let versions: [String] = members.map { "\($0.name)=\($0.version ?? "unknown")" }
    facts.append(("member-versions", Self.joined(versions)))
    facts.append(("format-version", Self.number(status?.formatVersion)))
    facts.append(("format-held-by", Self.joined(status?.formatHolders.map(\.name) ?? [])))
    return facts
  }

  private static func joined(_ words: [String]) -> JSONOutput {
    words.isEmpty ? .null : .text(words.joined(separator: ","))
  }

  private static func number(_ value: (some BinaryInteger)?) -> JSONOutput {
    .whole(Int64(clamping: value ?? 0))
  }

  var statusLines: String {
    facts.map { name, value in
      switch value {
      case .bool(let value): "\(name) \(value ? "yes" : "no")"
      case .text(let text): "\(name) \(Terminal.word(text))"
      case .null: "\(name) none"
      default: "\(name) \(value.description)"
      }
    }.joined(separator: "\n")
  }

  var statusJSON: String {
    JSONOutput.object(facts.map { ($0.0.replacing("-", with: "_"), $0.1) }).description
  }

  private static let columns = [
    "name", "node", "state", "voter", "draining", "suspected", "weight", "zone", "slots", "address",
  ]

  var memberLines: String {
    let rows = (status?.members ?? []).map(Self.cells(of:))
    return Terminal.table([Self.columns] + rows).joined(separator: "\n")
  }

  private static func cells(of member: Node.Member) -> [String] {
    func yes(_ value: Bool) -> String { value ? "yes" : "no" }
    return [
      Terminal.argument(member.name), String(member.node), member.state.rawValue,
      yes(member.isVoter), yes(member.isDraining), yes(member.isSuspected), String(member.weight),
      Terminal.word(member.zone), String(member.slots), Terminal.word(member.address),
    ]
  }

  var memberJSON: String {
    JSONOutput.list((status?.members ?? []).map(Self.json(of:))).description
  }

  private static func json(of member: Node.Member) -> JSONOutput {
    .object([
      ("name", .text(member.name)), ("node", number(member.node)),
      ("state", .text(member.state.rawValue)), ("voter", .bool(member.isVoter)),
      ("draining", .bool(member.isDraining)), ("suspected", .bool(member.isSuspected)),
      ("weight", number(member.weight)), ("zone", .text(member.zone)),
      ("slots", number(member.slots)), ("address", .text(member.address)),
      ("version", member.version.map(JSONOutput.text) ?? .null),
      ("format_version_max", number(member.formatVersionMax)),
    ])
  }

  var slotLines: String {
    Terminal.table((status?.members ?? []).map { [Terminal.argument($0.name), "\($0.slots)"] })
      .joined(separator: "\n")
  }

  var slotJSON: String {
    JSONOutput.object((status?.members ?? []).map { ($0.name, Self.number($0.slots)) }).description
  }

  /// The figures by name and labels, as in Prometheus' text.
  static func json(ofMetrics text: String) -> String {
    var fields: [(String, JSONOutput)] = []
    for line in text.split(separator: "\n") where !line.hasPrefix("#") {
      guard let space = line.lastIndex(of: " ") else { continue }
      let value = Double(line[line.index(after: space)...]) ?? .nan
      fields.append((String(line[..<space]), .number(value)))
    }
    return JSONOutput.object(fields).description
  }
}
