import AloftMCP
import Foundation
import Testing

struct OrderTests {
  let lamp: JSON = ["customer": "Ada", "total": 19.99, "due": "2027-01-15T09:00:00+01:00"]

  @Test(arguments: [true, false]) func cancelAsksFirst(agrees: Bool) async throws {
    let server: ToolServer = try await OrderService(path: ":memory:").makeServer()
    let client: InMemoryClient = InMemoryClient(of: server) { question in
      ["confirm": .boolean(agrees && question == "Cancel the order of 19.99 euros?")]
    }
    let order: Order = try await client.call("place_order", lamp).decode()
    #expect(order.due == Date(timeIntervalSince1970: 1_800_000_000))
    #expect(try await client.call("cancel_order", ["id": "\(order.id)"]).isError != agrees)
    #expect(
      try await client.call("bill", ["before": "2028-01-01"]).text == (agrees ? "0" : "19.99"))
  }

  @Test func billingResumes() async throws {
    let service: OrderService = try await OrderService(path: ":memory:")
    let client: InMemoryClient = InMemoryClient(of: service.makeServer())
    for _ in 1...3 { _ = try await client.call("place_order", lamp) }
    let call: ToolCall = try ToolCall(saved: Checkpoint(row: "1", sum: 100))
    let sum: Decimal = try await service.bill(Deadline(before: .distantFuture), call)
    #expect(sum == Decimal(string: "139.98"))
  }
}
