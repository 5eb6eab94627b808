// The samples of DocC's page "Working in mailboxes" that are no example of their own.
import Aloft
import Testing

actor Catalog {
  struct UnknownItem: Error {}
  func price(of item: String) throws -> Int? { item == "tea" ? 3 : nil }
}

/// Looks prices up, one at a time, and remembers them.
final class Prices: AsyncWorkerHandler {
  private let catalog: Catalog
  private var known: [String: Int] = [:]

  init(_ catalog: Catalog) { self.catalog = catalog }

  func received(_ worker: Worker, _ message: consuming Message) async throws {
    let item: String = message.text
    if known[item] == nil { known[item] = try await catalog.price(of: item) }
    guard let price = known[item] else {
      message.refuse(Catalog.UnknownItem())
      return
    }
    message.reply("\(price)")
  }
}

struct WorkingSamples {
  @Test("A worker that awaits is called by name")
  func prices() async throws {
    let catalog = Catalog()
    try await Runtime.with(.init(eventLoops: 2)) { runtime in
      var options = WorkerOptions()
      options.mailbox.capacity = 100
      options.messageLimit = .seconds(10)
      options.redeliveriesMax = 1
      let supervisor: Supervisor = try await runtime.supervise {
        try .worker("prices", options: options) { Prices(catalog) }
      }
      guard let mailbox = try await supervisor.worker("prices")?.mailbox else { return }
      try runtime.registry.register("prices", mailbox)
      let price: String = try await runtime.registry.call("tea", to: "prices", within: .seconds(2))
      #expect(price == "3")
      await #expect(throws: Catalog.UnknownItem.self) { try await mailbox.call("gold") }
    }
  }
}
