import Aloft
import AloftNode
import AloftNodeJSON
import Synchronization

/// A typed entity's saving call that sends a message to another entity, or performs an effect that
/// returns at once. The message and the effect's result each change a state.
enum OutboxCase: String, Codable {
  case message = "typed-message"
  case effect = "typed-effect"

  private static let arrivals: Atomic<Int> = .init(0)

  private struct Nothing: Effect {
    func run(_ run: EffectRun<Void>) -> Int { 1 }
  }

  private struct Sender: TypedEntity {
    enum Request: Codable {
      case begin(OutboxCase)
      case arrive(Int)
    }

    static let kind: String = "sender"
    var total: Int = 0

    mutating func handle(_ request: Request, _ context: inout EntityContext) throws -> Int {
      total += 1
      switch request {
      case .begin(.message): try context.send(.arrive(1), to: Self.self, context.name + "'")
      case .begin(.effect): try context.perform(Nothing())
      case .arrive(let count): OutboxCase.arrivals.add(count, ordering: .relaxed)
      }
      return total
    }

    mutating func finished(
      _ effect: Nothing, _ result: Result<Int, EffectFailure>, _ context: inout EntityContext
    ) throws {
      _ = try handle(.arrive(result.get()), &context)
    }
  }

  func prepare(_ rig: Rig) async throws -> Work {
    let node: Node = try await rig.join()
    let senders: TypedEntities<Sender> = try await node.host(
      Sender.self, options: EntityOptions(durability: .durable))
    let calls: Work = rig.callers { caller, count in
      for _ in 0..<count { try await senders["\(caller)"].call(.begin(self)) }
    }
    return { count in
      Self.arrivals.store(0, ordering: .relaxed)
      try await calls(count)
      while Self.arrivals.load(ordering: .relaxed) < count {
        try await Task.sleep(for: .milliseconds(20))
      }
    }
  }
}
