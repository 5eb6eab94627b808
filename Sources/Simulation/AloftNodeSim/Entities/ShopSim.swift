import AloftClientCore
import AloftCluster
import AloftEngine
import AloftSession
import AloftSim
import AloftSimRandom

/// A history whose orders are charged by a provider that is slow, down and forgetful, and whose
/// shows publish each sale.
///
/// Its laws: an order is charged under one key, and only if its step was stored; each effect runs,
/// and its result arrives once; no timer arrives that was cancelled or replaced; each event arrives
/// once and in order; no orderly stop or arrival repeats an attempt; and in the end no outbox is
/// left.
package final class ShopSim: EntityHistory {
  /// By order: whether its call has run, if that is certain.
  private var placed: [Bool?] = []
  /// By order: the key under which the provider has been asked.
  private var keys: [Int: String] = [:]
  private var charged: Set<Int> = []
  /// By order: the number of its last attempt.
  private var attempts: [Int: Int] = [:]

  override func kinds(at host: SimHost) throws(EntityError) -> [EntityKind] {
    var options = EntityOptions(durability: .durable, activeMax: 8)
    (options.effectsMax, options.onFailure) = (12, { _, _ in })
    let idle: Duration = .milliseconds(200)
    return [
      try EntityKind(
        SimOrder.kind, idleAfter: idle, options, sharesCommits: true,
        startEffect: { [unowned self] in charge($0, $1) },
        { BatchBehavior($0) { SimOrder(name: $0, state: $1) } }),
      try EntityKind(SimShow.kind, idleAfter: idle, options, sharesCommits: true) {
        BatchBehavior($0) { SimShow(name: $0, state: $1) }
      },
    ]
  }

  override func call(_ start: Start) {
    guard sim.chance(15) else {
      return start(try? SimShow.name(of: sim.world.random.below(SimShow.count)), [], false) { _ in }
    }
    let (number, isFailing): (Int, Bool) = (placed.count, sim.chance(10))
    placed.append(isFailing ? false : nil)
    let command: SimOrder.Command = isFailing ? .fail : .place
    let words: [Int] = [command.rawValue, sim.world.random.in(1...(sim.chance(50) ? 100 : 3_000))]
    start(try? SimOrder.name(of: number), words, isFailing) { [self] in placed[number] = $0 }
  }

  /// The provider is down for one second in five.
  private func charge(
    _ attempt: EffectAttempt, _ done: @escaping @Sendable (EntityAnswer) -> Void
  ) -> () -> Void {
    let order: Int = Int(attempt.entity) ?? 0
    if keys.updateValue(attempt.id, forKey: order) ?? attempt.id != attempt.id {
      sim.violate("the order \(order) is charged under two keys")
    }
    if attempts.updateValue(attempt.number, forKey: order) == attempt.number, isDeploying {
      sim.violate("a deploy repeats the attempt \(attempt.number) of the order \(order)")
    }
    let isDown: Bool = sim.world.now / 1_000_000_000 % 5 == 0
    if !isDown { charged.insert(order) }
    let answer: EntityAnswer =
      isDown || sim.chance(15)
      ? .failure(EntityError(.thrown, "no answer")) : .success(SimAccount.bytes([order + 1]))
    let delay = UInt64(sim.world.random.in(1...(sim.chance(20) ? 600 : 40)))
    // An attempt begins and is cancelled on the home loop.
    guard let loop = EventLoop.current,
      let timer = loop.timers.start(afterMilliseconds: delay, { done(answer) })
    else {
      preconditionFailure("a loop without timers")
    }
    let ignoresCancellation: Bool = sim.chance(30)
    return {
      guard !ignoresCancellation, loop.timers.cancel(timer) else { return }
      done(.failure(EntityError(.thrown, "cancelled")))
    }
  }

  override func audit() {
    var (orders, shows): ([EntityDescription?], [EntityDescription?]) = ([], [])
    var busy: [Int] = Array(placed.indices)
    // Runs that were lost in a row have paused for up to 100 s, and rarely for 400 s.
    for _ in 0..<100 where !busy.isEmpty && sim.result.violation == nil {
      sim.run(ms: 5_000)
      busy.removeAll { describe(try? SimOrder.name(of: $0))?.outbox.isEmpty != false }
    }
    sim.run(ms: 3_000)
    orders = placed.indices.map { describe(try? SimOrder.name(of: $0)) }
    shows = (0..<SimShow.count).map { describe(try? SimShow.name(of: $0)) }
    if let left = (orders + shows).first(where: { $0?.outbox.isEmpty == false }) {
      return sim.violate("an outbox is left: \(left?.outbox ?? [])")
    }
    var confirmed: [Int] = Array(repeating: 0, count: SimShow.count)
    for (number, found) in orders.enumerated() {
      let order = SimOrder(name: "\(number)", state: found?.state ?? [])
      check(order, number)
      if order.status == .confirmed { confirmed[number % SimShow.count] += 1 }
    }
    for (number, found) in shows.enumerated() {
      let show = SimShow(name: "\(number)", state: found?.state ?? [])
      if show.ordered != confirmed[number] { sim.violate("the show \(number) lacks its orders") }
      sim.result.deliveries += show.ordered
      let events: [[UInt8]] = sim.events(of: "show \(number)")
      if events != (0..<show.sold).suffix(4_096).map({ SimAccount.bytes([$0 + 1]) }) {
        sim.violate("\(events.count) events aren't the \(show.sold) sales, once and in order")
      }
    }
  }

  private func check(_ order: SimOrder, _ number: Int) {
    let isStored: Bool = order.status != .new
    if placed[number] == !isStored {
      sim.violate("the order \(number) isn't as its caller was told")
    }
    if (keys[number] != nil) != isStored {
      sim.violate("the effect of the order \(number) has run without its step, or has never run")
    }
    if order.results != (isStored ? 1 : 0) || order.status == .held {
      sim.violate("the order \(number) has got \(order.results) results")
    }
    if order.faults > 0 { sim.violate("the order \(number) has got a timer that it had cancelled") }
    if order.status == .confirmed, order.receipt != number + 1 || !charged.contains(number) {
      sim.violate("the order \(number) is confirmed without its charge")
    }
  }
}

extension NodeSim {
  /// A topic's history, as a reader at the first node gets it.
  package func events(of topic: String) -> [[UInt8]] {
    var opened: NodeTopics.Opened?
    guard let spec = TopicSpec(usual: topic, durability: .durable) else { return [] }
    hosts[0].perform { $0.sessions.topics.open(spec, milliseconds: 10_000) { opened = $1 } }
    expect("no topic") { opened == nil ? topic : nil }
    guard let numbers: Range<UInt64> = opened?.bounds.events else { return [] }
    var all: [[UInt8]] = []
    expect("no events") {
      let next: UInt64 = numbers.lowerBound + UInt64(all.count)
      if let feed: TopicFeed = opened?.feed,
        case .events(let found, _) = feed.read(from: next, bytesMax: .max)
      {
        all += found.map(\.bytes)
      }
      return all.count < numbers.count ? "\(all.count) of \(numbers.count)" : nil
    }
    return all
  }
}
