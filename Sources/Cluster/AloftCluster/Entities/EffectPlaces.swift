import AloftSession

/// Bounds the effects of one kind that a node runs at once, in all and in each concurrency group.
///
/// An entity whose effect finds no place waits in that group's queue, and takes no processor time
/// until its turn. Groups take turns when the limit of the kind is reached. Used on the node's home
/// loop only.
final class EffectPlaces {
  private struct Waiter {
    let id: SessionID
    let name: EntityName
    let dueMs: UInt64
  }

  private final class Group {
    let name: String
    var runningCount: Int = 0
    var waiting: ChunkedQueue<Waiter> = .init()
    var waitingSet: Set<SessionID> = []
    /// It is in `turns`.
    var isListed: Bool = false

    init(_ name: String) { self.name = name }
  }

  /// An entity that couldn't use its turn is found by the scan after this time.
  private static var recheckMs: UInt64 { 1_000 }

  /// Whether any effect of the kind has begun at this node.
  private(set) var wasUsed: Bool = false
  private let countMax: Int
  private let groupCountMax: Int
  private var runningCount: Int = 0
  /// The groups that have attempts or waiters.
  private var groups: [String: Group] = [:]
  /// The groups that have waiters, and a free place of their own.
  private var turns: ChunkedQueue<Group> = .init()
  private var isAdvancing: Bool = false

  init(_ options: EntityOptions) {
    (countMax, groupCountMax) = (options.effectsMax, options.effectsPerGroupMax)
  }

  /// Since when the first waiter of any group has been due.
  var firstDueMs: UInt64? { groups.values.compactMap(\.waiting.first?.dueMs).min() }

  /// Whether the effect may take a place. If not, its entity is told when its turn has come.
  func hasRoom(for effect: EntityOutbox.Message, of entity: Activation) -> Bool {
    let name: String = effect.sent.group
    if runningCount < countMax, groups[name]?.runningCount ?? 0 < groupCountMax { return true }
    let group: Group = group(named: name)
    if group.waitingSet.insert(entity.id).inserted {
      group.waiting.append(Waiter(id: entity.id, name: entity.name, dueMs: effect.dueMs))
    }
    settle(group)
    return false
  }

  /// Whether this is an effect whose entity waits in the queue of its group.
  func isWaiting(_ message: EntityOutbox.Message, of id: SessionID) -> Bool {
    message.sent.role == .effect && groups[message.sent.group]?.waitingSet.contains(id) == true
  }

  func take(in name: String) {
    let group: Group = group(named: name)
    assert(runningCount < countMax && group.runningCount < groupCountMax)
    wasUsed = true
    runningCount += 1
    group.runningCount += 1
  }

  /// An attempt has returned. One that ignores its cancellation keeps its place until then.
  func giveBack(in name: String, at host: EntityHost) {
    guard let group: Group = groups[name] else { preconditionFailure("a place of no group") }
    runningCount -= 1
    group.runningCount -= 1
    settle(group)
    advance(at: host)
  }

  /// Gives free places to waiters. The host calls this at each tick, too.
  func advance(at host: EntityHost) {
    guard !turns.isEmpty, !isAdvancing, !host.isDraining else { return }
    isAdvancing = true
    defer { isAdvancing = false }
    host.visit(countMax: .max) { now in
      guard runningCount < countMax, host.isServing(now: now), let group: Group = turns.popFirst()
      else { return false }
      group.isListed = false
      if group.runningCount < groupCountMax, let next: Waiter = group.waiting.popFirst() {
        group.waitingSet.remove(next.id)
        host.alarms.note(host.clockMs(at: now) + Self.recheckMs, of: next.id)
        host.activate(next.id, next.name).dispatch()
      }
      settle(group)
      return true
    }
  }

  private func group(named name: String) -> Group {
    if let found: Group = groups[name] { return found }
    let made = Group(name)
    groups[name] = made
    return made
  }

  /// Lists a group that can go on, and forgets one that is unused.
  private func settle(_ group: Group) {
    if group.waiting.isEmpty {
      group.waitingSet = []
      if group.runningCount == 0, groups[group.name] === group { groups[group.name] = nil }
    } else if !group.isListed, group.runningCount < groupCountMax {
      group.isListed = true
      turns.append(group)
    }
  }
}
