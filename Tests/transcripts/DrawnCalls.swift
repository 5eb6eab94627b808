import Aloft
import AloftNode
import AloftNodeJSON
import Synchronization

/// One node calls a JSON handler of another, which works in steps. Some callers give up meanwhile.
final class DrawnCalls: Sendable {
  private struct Refusal: Error {}

  private let callers: [DrawnPart] = DrawnPart.all("caller")
  private let running: Atomic<Int> = .init(0)

  func run() async throws {
    let server: Node = try await Self.join("server", beside: nil)
    let client: Node = try await Self.join("client", beside: server)
    server.onCall(as: [Int].self) { _, request in try await self.handle(request) }
    guard let target: Int = await server.status()?.node else { throw Refusal() }
    while (try? await client.call(target, json: [Int](), as: [Int].self)) == nil {
      try await Task.sleep(for: .milliseconds(50))
    }
    await withDiscardingTaskGroup { group in
      for caller in callers {
        for number in 0..<caller.number("calls") {
          group.addTask { await self.call(target, from: client, as: caller, number: number) }
        }
      }
    }
    while running.load(ordering: .acquiring) > 0 { try await Task.sleep(for: .milliseconds(50)) }
  }

  /// A request is the index of its caller and a number, or empty to try the link.
  private func handle(_ request: [Int]) async throws -> [Int] {
    guard let index: Int = request.first else { return request }
    running.add(1, ordering: .relaxed)
    defer { running.subtract(1, ordering: .releasing) }
    let caller: DrawnPart = callers[index]
    var left: Int = caller.number("steps")
    defer { Transcript.noteLost(left, "caller \(index): steps of handlers that had begun") }
    while left > 0 {
      if caller.number("step_ms") > 0 { try await Task.sleep(for: caller.time("step_ms")) }
      left -= 1
    }
    if caller.number("fails") == 1 { throw Refusal() }
    return request
  }

  private func call(_ target: Int, from node: Node, as caller: DrawnPart, number: Int) async {
    let (wait, request): (String, [Int]) = (caller.text("wait"), [caller.index, number])
    let limit: Duration = wait == "time-out" ? caller.time("wait_ms") : .seconds(30)
    let task: Task<[Int], any Error> = Task {
      try await node.call(target, json: request, as: [Int].self, within: limit)
    }
    if wait == "cancel" {
      try? await Task.sleep(for: caller.time("wait_ms"))
      task.cancel()
    }
    let subject: String = "caller \(caller.index): the end of call \(number)"
    do {
      if try await task.value != request { Transcript.noteWrong("callers get another's reply") }
      Transcript.noteFact("a reply", subject)
    } catch {
      Transcript.noteFact(Self.kind(of: error), subject)
    }
  }

  /// The case of an error, without its wording.
  private static func kind(of error: any Error) -> String {
    switch error as? NodeCallError {
    case .timedOut: "a time-out"
    case .refused(let code): "a refusal with code \(code)"
    default: "\(type(of: error))"
    }
  }

  private static func join(_ name: String, beside seed: Node?) async throws -> Node {
    let key: [UInt8] = Array("a key for the drawn programs alone".utf8)
    var options = NodeOptions(name: name, keys: [key], data: name)
    options.timing = .relaxed
    if let seed { options.seeds = [await seed.address] }
    return try await Runtime(.init(eventLoops: 1)).join(options)
  }
}
