import AloftMCP

/// The tool that scenario 12-tools calls, the same as in `Benchmarks/peers/mcp_server.py`.
enum OrderTools {
  private struct Search: ToolArguments {
    @ToolArgument("The customer's name") var customer: String
    @ToolArgument("How many orders at most") var limit: Int
    @ToolArgument("Only orders since this day") var since: String
    @ToolArgument("Only orders with all of these tags") var tags: [String]
  }

  /// Clients that listen are told.
  static func add(to server: ToolServer, onThreads: Bool) {
    let about: String = "Finds a customer's orders."
    let find: @Sendable (Search, ToolCall) -> String = { search, _ in
      "\(search.limit) orders of \(search.customer)"
    }
    if onThreads {
      server.addTool("find_orders", about, run: find)
    } else {
      server.addNonblockingTool("find_orders", about, run: find)
    }
  }
}
