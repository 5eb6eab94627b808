import AloftCluster
import AloftEngine
import AloftMembership
import AloftSession
import AloftSim
import AloftSimRandom

/// A history whose accounts pay each other by messages, in all directions.
///
/// Its laws: the money is whole; each transfer arrives once and in order; an acknowledged transfer
/// was made, and a refused one wasn't; and in the end no outbox and no cursor is left.
package final class BankSim: EntityHistory {
  /// By account: its transfers that were acknowledged, and those that may have been made.
  private var acknowledged: [Int] = Array(repeating: 0, count: SimAccount.count)
  private var possible: [Int] = Array(repeating: 0, count: SimAccount.count)

  override func kinds(at host: SimHost) throws(EntityError) -> [EntityKind] {
    let options = EntityOptions(durability: .durable, activeMax: 3)
    let idle: Duration = .milliseconds(200)
    return [
      try EntityKind(SimAccount.sharingKind, idleAfter: idle, options, sharesCommits: true) {
        BatchBehavior($0) { SimAccount(name: $0, state: $1) }
      },
      try EntityKind(SimAccount.suspendingKind, idleAfter: idle, options) { [unowned sim] in
        SimSuspendingAccount($0, in: sim)
      },
    ]
  }

  override func call(_ start: Start) {
    let (from, to): (Int, Int) = (
      sim.world.random.below(SimAccount.count), sim.world.random.below(SimAccount.count)
    )
    let amount: Int = sim.world.random.in(1...1_000_000)
    let command: SimAccount.Command = sim.chance(80) ? .transfer : sim.chance(70) ? .reserve : .fail
    let words: [Int] =
      command == .reserve ? [amount, sim.world.random.in(1...2_000)] : [to, amount]
    if command == .transfer { possible[from] += 1 }
    start(try? SimAccount.name(of: from), [command.rawValue] + words, command == .fail) { [self] in
      guard command == .transfer else { return }
      if $0 { acknowledged[from] += 1 } else { possible[from] -= 1 }
    }
  }

  private func describe(_ number: Int, isTeller: Bool) -> EntityDescription? {
    describe(try? SimAccount.name(of: number, isTeller: isTeller))
  }

  override func audit() {
    let numbers: Range<Int> = 0..<SimAccount.count
    var (found, calmRounds): ([EntityDescription?], Int) = ([], 0)
    // A message's runs that were lost in a row have paused it for up to 100 s. The descriptions
    // aren't of one moment, so two rounds must agree.
    for _ in 0..<150 where calmRounds < 2 && sim.result.violation == nil {
      sim.run(ms: 1_000)
      found = numbers.map { describe($0, isTeller: false) }
      let isCalm: Bool = found.allSatisfy {
        $0?.outbox.isEmpty != false && $0?.senderCount ?? 0 == 0
      }
      let hasNoTellers: Bool = numbers.allSatisfy { describe($0, isTeller: true) == nil }
      calmRounds = isCalm && hasNoTellers ? calmRounds + 1 : 0
    }
    guard calmRounds == 2 else { return sim.violate("messages or cursors are left: \(found)") }
    let accounts: [SimAccount] = numbers.map {
      SimAccount(name: "\($0)", state: found[$0]?.state ?? [])
    }
    if let number: Int = accounts.firstIndex(where: { $0.faults > 0 }) {
      sim.violate("\(number) has got a transfer twice, or out of order")
    }
    for (number, account) in accounts.enumerated() {
      if account.sent != accounts.map({ $0.received[number] }) {
        sim.violate("the transfers of \(number) haven't all arrived")
      }
      let made: Int = account.sent.reduce(0, +)
      sim.result.deliveries += made
      if made < acknowledged[number] || made > possible[number] {
        sim.violate(
          "\(number) has \(made) transfers, not \(acknowledged[number]) to \(possible[number])")
      }
    }
    let money: Int = accounts.reduce(0) { $0 + $1.balance }
    if money != 0 { sim.violate("the money is off by \(money)") }
  }
}
