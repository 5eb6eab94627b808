import AloftMCP
import Foundation

struct NewOrder: ToolArguments {
  @ToolArgument("The customer's name", .length(1...80)) var customer: String
  @ToolArgument("The total in euros", .range(0.01...100_000)) var total: Decimal
  @ToolArgument("When payment is due") var due: Date
}

struct Order: Codable { let id: UUID, total: Decimal, due: Date }
struct OrderID: Codable { let id: UUID }
struct Confirmation: Codable { let confirm: Bool }
struct Deadline: Codable { let before: Date }
struct Checkpoint: Codable { var row: String = "0", sum: Decimal = 0 }

struct OrderService {
  let database: Database

  init(path: String) async throws {
    database = try Database(path)
    try await database.run("CREATE TABLE IF NOT EXISTS orders (id, customer, total, due, billed)")
  }

  func place(_ new: NewOrder, _: ToolCall) async throws -> Order {
    let order: Order = Order(id: UUID(), total: new.total, due: new.due)
    try await database.run(
      "INSERT INTO orders VALUES (?, ?, ?, ?, 0)",
      "\(order.id)", new.customer, "\(new.total)", new.due.ISO8601Format())
    return order
  }

  func cancel(_ order: OrderID, _ call: ToolCall) async throws -> ToolResult {
    let rows = try await database.run("SELECT total FROM orders WHERE id = ?", "\(order.id)")
    guard let total = rows.first?[0] else { return .failure("there is no order \(order.id)") }
    let answer = try await call.ask("Cancel the order of \(total) euros?", for: Confirmation.self)
    guard answer?.confirm == true else { return .failure("the user keeps the order") }
    try await database.run("DELETE FROM orders WHERE id = ?", "\(order.id)")
    return ToolResult([.text("cancelled")])
  }

  func bill(_ deadline: Deadline, _ call: ToolCall) async throws -> Decimal {
    var done: Checkpoint = try call.saved() ?? Checkpoint()
    for row in try await database.run(
      "SELECT rowid, total FROM orders WHERE rowid > ? AND due < ? ORDER BY rowid",
      done.row, deadline.before.ISO8601Format())
    {
      try await database.run("UPDATE orders SET billed = 1 WHERE rowid = ?", row[0])
      done = Checkpoint(row: row[0], sum: done.sum + (Decimal(string: row[1]) ?? 0))
      try await call.save(done)
    }
    return done.sum
  }

  func makeServer() -> ToolServer {
    let server: ToolServer = ToolServer("orders", version: "1.0")
    let typed: ToolOptions = ToolOptions(outputSchema: .schema(of: Order.self))
    server.addTool("place_order", "Places an order.", options: typed, run: place)
    server.addTool("cancel_order", "Cancels an order, if the user agrees.", run: cancel)
    var job: TaskOptions = TaskOptions()
    job.isResumable = true
    server.addTool("bill", "Marks due orders as billed, and sums them.", task: job, run: bill)
    return server
  }
}
