import AloftMCP

/// The shop's orders, by customer, and the tools that work on them.
actor Orders {
  struct Order: ToolArguments {
    @ToolArgument("What to order") var item: String
  }

  struct Packing: ToolArguments {
    @ToolArgument("Seconds for each item", .range(0...3_600)) var seconds = 1.0
  }

  /// What a customer has ordered, and how many calls are packing it.
  struct Account: Codable {
    var items: [String] = []
    var packers: Int = 0
  }

  private var accounts: [String: Account] = [:]

  nonisolated var tools: ToolServer {
    let server = ToolServer("shop", version: "1.0")
    server.addTool("account", "Shows your orders.", hints: .init(readOnly: true)) {
      (_: NoArguments, call) in await self.change(call) { _ in }
    }
    server.addTool("order", "Orders an item.", options: .init(scopes: ["orders:write"])) {
      (order: Order, call) in await self.change(call) { $0.items.append(order.item) }
    }
    server.addTool("pack", "Packs your orders.", options: .init(scopes: ["orders:write"])) {
      (packing: Packing, call) in try await self.pack(call, each: .seconds(packing.seconds))
    }
    return server
  }

  private func pack(_ call: ToolCall, each pause: Duration) async throws -> String {
    let items: [String] = change(call) { $0.packers += 1 }.items
    defer { change(call) { $0.packers -= 1 } }
    for (index, item) in items.enumerated() {
      // Throws when the client cancels the call.
      try await Task.sleep(for: pause)
      call.report(Double(index + 1), of: Double(items.count), item)
    }
    return "\(items.count) items are packed"
  }

  @discardableResult
  private func change(_ call: ToolCall, _ body: (inout Account) -> Void) -> Account {
    let customer: String = call.principal ?? ""
    body(&accounts[customer, default: Account()])
    return accounts[customer, default: Account()]
  }
}
