import Aloft
import AloftNode
import AloftNodeJSON
import Foundation
import Synchronization
import Testing

/// Effects, events and timers by the public API. The simulator has their faults.
@Suite(.serialized, .timeLimit(.minutes(3)))
struct EffectStories {
  private final class Provider: Sendable {
    let keys: Mutex<[String]> = Mutex([])
  }

  /// Fails at its first attempt, and hangs for 0 cents.
  private struct Charge: Effect, Equatable {
    var cents: Int
    var retry: EffectRetry { EffectRetry(attempts: cents < 0 ? 1 : 2, pause: .seconds(900)) }

    func run(_ run: EffectRun<Provider>) async throws -> Int? {
      run.environment.keys.withLock { $0.append(run.id) }
      if cents == 0 { try await Task.sleep(for: .seconds(900)) }
      guard run.attempt > 1 else { throw RetryAfter(.milliseconds(1), "down") }
      return cents > 99 ? nil : cents
    }
  }

  private struct Other: Effect {
    func run(_ run: EffectRun<Void>) -> Bool { true }
  }

  private struct Till: TypedEntity {
    enum Request: Codable {
      case charge(Int)
      case note(String)
      case hold, close, flood, other
    }

    static let kind: String = "till"
    static let version: Int = 2
    var notes: [String] = []

    mutating func handle(_ request: Request, _ context: inout EntityContext) throws -> Int {
      switch request {
      case .charge(let cents): try context.perform(Charge(cents: cents))
      case .note(let text): notes.append(text)
      case .hold:
        try context.send(.note("late"), to: Self.self, context.name, after: .seconds(9), id: "hold")
      case .close: context.delete()
      case .flood: for _ in 0..<9 { try context.publish([Int](0..<5_000), to: "flood") }
      case .other: try context.perform(Other())
      }
      return notes.count
    }

    mutating func finished(
      _ charge: Charge, _ result: Result<Int?, EffectFailure>, _ context: inout EntityContext
    ) throws {
      switch result {
      case .success(let cents): notes.append("\(charge.cents): \(cents ?? 0)")
      case .failure(let failure): notes.append("\(failure.id.count): \(failure.reason)")
      }
      context.cancel(id: "hold")
      try context.publish(notes.count, to: "notes")
    }
  }

  private func code(of body: () async throws -> Void) async -> SessionFailure.Code? {
    do { try await body() } catch { return (error as? SessionFailure)?.code }
    return nil
  }

  @Test("An effect gets its environment, and a shutdown counts one that hangs", arguments: [1, 2])
  func onNode(loops: Int) async throws {
    let root: URL = FileManager.default.temporaryDirectory.appending(path: "aloft-\(UUID())")
    defer { try? FileManager.default.removeItem(at: root) }
    let runtime = try Runtime(.init(eventLoops: loops, connectionsMax: 128))
    var options = NodeOptions(
      name: "a", keys: [Array("a key for effects' tests".utf8)], data: root.path)
    options.timing = .relaxed
    let node: Node = try await runtime.join(options)
    await #expect(throws: Never.self) { try await use(node) }
    await runtime.shutdown(within: .seconds(60))
    #expect(runtime.shutdownReport?.tasks == 1)
  }

  private func use(_ node: Node) async throws {
    var (provider, options) = (Provider(), EntityOptions(durability: .durable))
    options.onFailure = { _, _ in }
    #expect(await code { try await node.host(Till.self) } == .invalid)
    let tills = try await node.host(Till.self, environment: provider, options: options)
    var events = node.sessions.topic("notes", durability: .durable).events(from: .oldest)
      .makeAsyncIterator()
    for cents in [7, 100, -1] {
      try await tills["a"].call(.charge(cents))
      _ = try await events.next()
    }
    async let noted: Till = tills["c"].state(within: .seconds(120)) { $0.notes.count == 2 }
    #expect(
      await code { try await tills["c"].state(within: .milliseconds(20)) { _ in false } } == .busy)
    for text in ["x", "y"] { try await tills["c"].call(.note(text)) }
    #expect(try await noted.notes == ["x", "y"])
    #expect(try await tills["a"].state().notes == ["7: 7", "100: 0", "32: down"])
    #expect(provider.keys.withLock { $0.count == 5 && Set($0).count == 3 })
    #expect(await code { try await tills["a"].call(.flood) } == .limit)
    await #expect(throws: EntityFailure.self) { try await tills["a"].call(.other) }
    try await tills["b"].call(.charge(0))
    while provider.keys.withLock({ $0.count < 6 }) { try await Task.sleep(for: .milliseconds(5)) }
    #expect(try await tills.list(prefix: "b") == ["b"])
    #expect(try await tills["b"].untyped.retry())
  }

  @Test("A test bed moves the clock, delivers messages, and lets the test answer effects")
  func testBed() async throws {
    let bed = try EntityTestBed(Till.self)
    for request in [Till.Request.hold, .charge(1), .charge(2)] {
      try bed.call(Till.self, "a", request)
    }
    #expect(try bed.effects(of: Till.self, "a") == [Charge(cents: 1), Charge(cents: 2)])
    try bed.advance(by: .milliseconds(8_999))
    try bed.finishEffect(of: Till.self, "a", at: 1, with: 5)
    try bed.failEffect(of: Till.self, "a", reason: "down")
    try bed.call(Till.self, "a", .hold)
    try bed.advance(by: .seconds(9))
    #expect(try bed.state(of: Till.self, "a").notes == ["2: 5", "32: down", "late"])
    #expect(try bed.events(in: "notes", as: Int.self) == [1, 2])
    for request in [Till.Request.hold, .close] { try bed.call(Till.self, "a", request) }
    try bed.advance(by: .seconds(60))
    #expect(try bed.state(of: Till.self, "a").notes == [])
    #expect(await code { try bed.failEffect(of: Till.self, "a") } == .invalid)
    #expect(await code { try bed.call(Till.self, "a", .flood) } == .limit)
    #expect(await code { try EntityTestBed().call(Till.self, "a", .hold) } == .invalid)
  }
}
