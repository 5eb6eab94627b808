// A node that hosts the entities of EffectKinds.swift for effects.py. Each line of standard input
// is a request. Its answer is a line that begins with 0, with a failure's code, or with `error:`.
//
//   node NAME KEY DIRECTORY SEED STORE WEIGHT | leave
//   host KIND                   order-early, order-late, profile, lean-profile, other-profile or
//                               lift; any other kind is a Box
//   call KIND NAME KEY STEPS    calls a Box -> its state; `begin` doesn't wait for that
//   order KIND NAME STEPS       calls an Order -> its notes
//   profile NAME KEY REQUEST    calls a profile -> its number of changes
//   whole NAME                  reads a Profile -> name changes (whole | changed)
//   lift NAME FLOOR             calls a Lift -> the sum of its floors
//   show KIND NAME              -> state alarms count-of-the-items item...; or `none`
//   due KIND NAME PLACE         -> the milliseconds until that item of the outbox is due
//   retry KIND NAME             ends the pauses of an entity's effects
//   overdue KIND                -> the entities that are stuck
//   history TOPIC BYTES         limits a topic's history
//   tell TOPIC KEY EVENT        -> the event's number
//   events TOPIC                -> count event...
//   hung | attempts             -> how many steps hang; how many attempts of effects have begun
import Aloft
import AloftNode
import AloftNodeJSON
import Glibc
import Synchronization

/// Turns bytes into one word of an answer. A long text is given by its length.
func text(_ bytes: some Collection<UInt8>) -> String {
  if bytes.isEmpty { return "-" }
  if bytes.count > 500 { return "\(bytes.count)-bytes" }
  return String(decoding: bytes.map { $0 <= 32 ? UInt8(ascii: "_") : $0 }, as: UTF8.self)
}

struct Command {
  let word: [String]
  let node: Node
  let limit: Duration = .seconds(100)

  var entity: EntityReference { node.entities(word[1])[word[2]] }
  var topic: Topic { node.sessions.topic(word[1], durability: .durable, idleTimeout: nil) }

  func key(_ place: Int) -> String? { word[place] == "-" ? nil : word[place] }

  func answer() async throws -> String {
    switch word[0] {
    case "leave": try await node.leave()
    case "host": try await host()
    case "call": return try await entity.call(word[4], key: key(3), within: limit)
    case "begin": Task { _ = try? await entity.call(word[4], key: word[3], within: day) }
    case "order": return try await word[1] == Early.kind ? order(Early.self) : order(Late.self)
    case "profile": return try await changeProfile()
    case "whole":
      let profile: Profile = try await node.entities(of: Profile.self)[word[1]].state()
      let isWhole: Bool = profile.nickname == "kept" && profile.details == Details()
      return "\(text(profile.name.utf8)) \(profile.changes) \(isWhole ? "whole" : "changed")"
    case "lift":
      let floor: Int = Int(word[2]) ?? 0
      return "\(try await node.entities(of: Lift.self)[word[1]].call(floor, within: limit))"
    case "show":
      guard let found: EntityDescription = try await entity.describe() else { return "none" }
      let items: [String] = found.outbox.flatMap(Self.items)
      let head: String = "\(text(found.state)) \(found.alarmIn == nil ? 0 : 1) \(items.count)"
      return ([head] + items).joined(separator: " ")
    case "due":
      let item = try await entity.describe()?.outbox.dropFirst(Int(word[3]) ?? 0).first
      return item.map { "\(max(0, Int($0.dueIn / .milliseconds(1))))" } ?? "none"
    case "retry": return "\(try await entity.retry())"
    case "overdue":
      let names: [String] = try await node.entities(word[1]).list(overdue: true)
      return text(names.sorted().joined(separator: ",").utf8)
    case "history": try await topic.setHistory(Topic.History(bytes: Int(word[2]) ?? 0))
    case "tell": return "\(try await topic.publish(Array(word[3].utf8), key: key(2)).number)"
    case "events": return try await events()
    case "hung": return "\(hungCount.load(ordering: .relaxed))"
    case "attempts": return "\(attemptCount.load(ordering: .relaxed))"
    default: throw EntityFailure("there is no request \(word[0])")
    }
    return ""
  }

  private func host() async throws {
    var options = EntityOptions(durability: .durable, timeLimit: day)
    options.effectsMax = 1
    // Failures are part of the data, and the check compares their results.
    options.onFailure = { _, _ in }
    switch word[1] {
    case Early.kind: try await node.host(Order<Early>.self, options: options)
    case Late.kind: try await node.host(Order<Late>.self, options: options)
    case "profile": try await node.host(Profile.self, options: options)
    case "lean-profile": try await node.host(LeanProfile.self, options: options)
    case "other-profile": try await node.host(OtherProfile.self, options: options)
    case Lift.kind: try await node.host(Lift.self, options: options)
    default: try await node.entities(word[1], options: options) { _ in Box() }
    }
  }

  private func order<Own: Round>(_: Own.Type) async throws -> String {
    try await node.entities(of: Order<Own>.self)[word[2]].call(.init(steps: word[3]), within: limit)
  }

  private func changeProfile() async throws -> String {
    let change: Change =
      switch word[3] {
      case "describe": .describe(Details())
      case "clear": .clear
      default: .rename(word[3])
      }
    let profile = node.entities(of: Profile.self)[word[1]]
    return "\(try await profile.call(change, key: key(2), within: limit))"
  }

  private func events() async throws -> String {
    guard let count = try await topic.info()?.eventCount, count > 0 else { return "0" }
    var events: [String] = []
    for try await case .event(let bytes, _) in topic.events(from: .oldest) {
      events.append(text(bytes))
      if events.count == count { break }
    }
    return "\(count) \(events.joined(separator: " "))"
  }

  /// Each event is an item of its own, because a release may divide the batches in another way.
  private static func items(_ sent: EntityDescription.Message) -> [String] {
    switch sent.role {
    case .events: sent.bytes.split(separator: 10).map { "event,\(sent.name),\(text($0))" }
    case .effect:
      ["effect,\(sent.name),\(text(sent.bytes)),\(text((sent.lastError ?? "").utf8))"]
    case .message: ["message,\(sent.name),\(sent.timerID ?? "-"),\(text(sent.bytes))"]
    }
  }
}

@main
struct EffectHost: AsyncProgram {
  static func run() async throws {
    let runtime = try Runtime()
    var node: Node?
    while let line: String = readLine() {
      let word: [String] = line.split(separator: " ").map(String.init)
      do {
        if let node {
          print(0, try await Command(word: word, node: node).answer())
        } else {
          node = try await runtime.join(options(word))
          print(0)
        }
      } catch {
        let names: [SessionFailure.Code: String] = [
          .uncertain: "uncertain", .exists: "exists", .invalid: "invalid",
        ]
        let name: String? = (error as? SessionFailure).flatMap { names[$0.code] }
        print(name ?? "error:\(text("\(error)".utf8.prefix(300)))", text("\(error)".utf8))
      }
      fflush(nil)
    }
    _Exit(0)
  }

  static func options(_ word: [String]) -> NodeOptions {
    let keys: [[UInt8]] = [Array(word[2].utf8)]
    let seed: [String] = word[4].split(separator: ":").map(String.init)
    var options: NodeOptions
    if word[5] == "-" {
      options = NodeOptions(name: word[1], keys: keys, data: word[3])
      (options.seeds, options.role) = ([SocketAddress(seed[0], UInt16(seed[1]) ?? 0)], .standby)
    } else {
      options = NodeOptions(keys: keys, store: word[5])
      options.isStoreReplicated = true
    }
    (options.cluster, options.timing) = ("keep", .relaxed)
    (options.weight, options.listen) = (.init(word[6]) ?? 0, SocketAddress(seed[0], 0))
    return options
  }
}
