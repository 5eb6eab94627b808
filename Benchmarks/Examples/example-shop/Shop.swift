import Aloft
import AloftNode
import AloftNodeJSON

/// Stands for a payment provider's client. It declines more than 100 euros, and loses its first
/// answer to each charge.
actor Provider {
  private(set) var charges: [String: Int] = [:]
  private var voided: Set<String> = []

  /// Returns the key of the charge, or nil if it is declined.
  func charge(_ cents: Int, key: String) async throws -> String? {
    try await Task.sleep(for: .milliseconds(20))
    guard cents <= 10_000, !voided.contains(key) else { return nil }
    guard charges.updateValue(cents, forKey: key) != nil else { throw EntityFailure("no answer") }
    return key
  }

  /// Returns the key of the charge, or nil if there was none. One that comes later is declined.
  func refund(_ key: String) throws -> String? {
    voided.insert(key)
    return charges.removeValue(forKey: key).map { _ in key }
  }
}

/// `example-shop DATA` sells two seats with a node in that directory, which should be empty.
/// `example-shop` tests the saga.
@main
struct Shop: AsyncProgram {
  static func run() async throws {
    guard let data: String = CommandLine.arguments.dropFirst().first else { return try checkSaga() }
    let runtime = try Runtime()
    let key: [UInt8] = Array("in production, read a secret".utf8)
    let node: Node = try await runtime.join(NodeOptions(name: "a", keys: [key], data: data))
    var (provider, options) = (Provider(), EntityOptions(durability: .durable))
    options.onFailure = { print("the order \($0) will try again: \($1)") }
    let shows = try await node.host(Show.self, options: options)
    let orders = try await node.host(Order.self, environment: provider, options: options)
    let watching = Task {
      let seats: Topic = node.sessions.topic("seats gig", durability: .durable)
      for try await case .event(let free, _) in seats.events(from: .oldest) {
        print("free seats:", String(decoding: free, as: UTF8.self))
      }
    }
    try await shows["gig"].call(.add(seats: 2))
    for (name, cents) in [("ann", 2_500), ("bo", 99_900), ("cy", 2_500), ("di", 2_500)] {
      try await orders[name].call(.place(show: "gig", cents: cents))
      let order: Order = try await orders[name].state(within: .seconds(300)) {
        ![.reserving, .paying].contains($0.status)
      }
      print("\(name): \(order.status)")
    }
    print("charges:", await provider.charges.count)
    watching.cancel()
    await runtime.shutdown(within: .seconds(10))
  }
}
