import Aloft
import AloftJSON
import AloftNode
import AloftNodeJSON
import AloftSessionClient
import Foundation
import Testing

/// States, events and calls as JSON, at a node and at a client of it.
@Suite(.serialized, .timeLimit(.minutes(3)))
struct NodeStories {
  struct Cart: Codable, Hashable, Sendable {
    var items: [String: Int] = [:]
  }

  private static let key = Array("a key for the tests of values".utf8)
  private static let durable = SessionOptions(durability: .durable)

  /// Nodes that are one cluster, the first with a door for clients.
  private func withNodes(
    _ names: [String], _ body: (Runtime, [Node]) async throws -> Void
  ) async throws {
    let root = FileManager.default.temporaryDirectory.appending(path: "aloft-\(UUID().uuidString)")
    try FileManager.default.createDirectory(at: root, withIntermediateDirectories: true)
    defer { try? FileManager.default.removeItem(at: root) }
    let runtimes = try names.map { _ in try Runtime(.init(eventLoops: 1, connectionsMax: 128)) }
    var nodes: [Node] = []
    for (name, runtime) in zip(names, runtimes) {
      var options = NodeOptions(name: name, keys: [Self.key], data: root.appending(path: name).path)
      options.timing = .relaxed
      options.sessionListen = SocketAddress("127.0.0.1", 0)
      if let first = nodes.first { options.seeds = [await first.address] }
      nodes.append(try await runtime.join(options))
    }
    var failure: (any Error)?
    do {
      try await body(runtimes[0], nodes)
    } catch {
      failure = error
    }
    for node in nodes { await node.shutdown() }
    for runtime in runtimes { await runtime.shutdown(within: .zero) }
    if let failure { throw failure }
  }

  @Test("A session's state and events are values, at a node and at a client")
  func sessions() async throws {
    try await withNodes(["a"]) { runtime, nodes in
      let token = try await nodes[0].clientToken(for: "ann")
      let client = try await SessionClient.connect(
        runtime, .init(addresses: [await nodes[0].sessionAddress!], token: token))
      let there = try await client.create(options: Self.durable)
      let principal = try await nodes[0].sessions.principal("ann")
      let here = try await nodes[0].sessions.resume(there.id, principal: principal)
      #expect(try await here.update(else: Cart()) { $0.items["tea"] = 2 }.result == ())
      let count = try await there.update(else: Cart()) { cart in
        cart.items["tea", default: 0] += 1
        return cart.items.count
      }
      #expect(count.result == 1)
      #expect(try await here.read().decoded(as: Cart.self).items == ["tea": 3])
      #expect(try await there.put(json: Cart(), expected: count.version) > count.version)
      #expect(try await there.read().decoded() == Cart())
      #expect(try await here.put(json: Cart(items: ["bread": 1])) > count.version)
      try await here.publish(json: Cart())
      try await there.publish(json: Cart(items: ["tea": 1]))
      var events = try await here.subscribe().makeAsyncIterator()
      #expect(try await events.next()?.decoded(as: Cart.self) == Cart())
      var others = try await there.subscribe(from: 2).makeAsyncIterator()
      #expect(try await others.next()?.decoded(as: Cart.self).items == ["tea": 1])
      // What is no such value isn't written over.
      try await here.put([1, 2])
      await #expect(throws: DecodingError.self) { try await there.update(else: Cart()) { _ in } }
      #expect(try await here.read().state == [1, 2])
      await client.close()
    }
  }

  @Test("A topic's events and its state are values, and equal values repeat a write")
  func topics() async throws {
    try await withNodes(["a"]) { _, nodes in
      let room: Topic = nodes[0].sessions.topic("room", durability: .durable)
      let value: [String: Int] = ["e": 5, "d": 4, "c": 3, "b": 2, "a": 1]
      for _ in 0..<2 { #expect(try await room.publish(json: value, key: "k").number == 1) }
      let cursor: TopicCursor = try await room.update(else: Cart()) { cart in
        cart.items["tea"] = 2
        return ["tea"]
      }
      let items: [Topic.Item] = try await room.events(from: .oldest).prefix(2).reduce([]) {
        $0 + [$1]
      }
      let first = TopicCursor(epoch: cursor.epoch, number: 1)
      #expect(items[0] == .event(Array(#"{"a":1,"b":2,"c":3,"d":4,"e":5}"#.utf8), first))
      #expect(items[1] == .event(Array(#"["tea"]"#.utf8), cursor))
      #expect(try await room.read().decoded(as: Cart.self).items == ["tea": 2])
    }
  }

  @Test("A handler that would take the calls of another one ends the program, and says why")
  func twoHandlers() async {
    let result = await #expect(processExitsWith: .exitCode(7), observing: [\.standardErrorContent])
    {
      try await NodeStories().withNodes(["a"]) { _, nodes in
        nodes[0].onCall(as: Int.self) { _, number in number }
        nodes[0].onCall(as: Int.self) { _, number in number + 1 }
        let answer: Int = try await nodes[0].call(1, json: 1)
        await nodes[0].shutdown()
        for number in [SIGILL, SIGTRAP] { signal(number) { _ in _exit(7) } }
        if answer == 2 { nodes[0].onCall { call, _ in call.reply("1") } }
      }
    }
    let said = String(decoding: result?.standardErrorContent ?? [], as: UTF8.self)
    #expect(
      said.contains("onCall(_:) would take the calls that are meant for onCall(as: Swift.Int"))
  }

  @Test("Nodes call each other with values; what can't be understood or answered is refused")
  func calls() async throws {
    try await withNodes(["a", "b"]) { _, nodes in
      struct SoldOut: Error {}
      nodes[1].onCall(as: Cart.self) { _, cart in
        if cart.items.isEmpty { throw SoldOut() }
        return cart.items.values.reduce(0, +)
      }
      let other = try #require(await nodes[1].status()?.node)
      let ask = { (cart: Cart) in try await nodes[0].call(other, json: cart, as: Int.self) }
      // The link may be a moment behind the cluster.
      var sum: Int?
      for _ in 0..<10_000 where sum == nil {
        do {
          sum = try await ask(Cart(items: ["tea": 2, "bread": 1]))
        } catch NodeCallError.noLink {
          try await Task.sleep(for: .milliseconds(1))
        }
      }
      #expect(sum == 3)
      await #expect(throws: NodeCallError.refused(code: JSONCallRefusal.failed)) {
        _ = try await ask(Cart())
      }
      await #expect(throws: NodeCallError.refused(code: JSONCallRefusal.unreadable)) {
        _ = try await nodes[0].call(other, json: [1], as: Int.self)
      }
      await #expect(throws: NodeCallError.refused(code: JSONCallRefusal.unreadable)) {
        _ = try await nodes[0].call(other, json: ["items": ["tea": 1], "x": [:]], as: Int.self)
      }
      await #expect(throws: DecodingError.self) {
        _ = try await nodes[0].call(other, json: Cart(items: ["tea": 1]), as: String.self)
      }
      let (ends, ending) = AsyncStream.makeStream(of: Bool.self)
      nodes[1].onCall(as: Cart.self, gracePeriod: .zero) { _, _ in
        try? await Task.sleep(for: .seconds(60))
        ending.yield(Task.isCancelled)
        return 0
      }
      // The loop takes the new handler over by a job.
      try await nodes[1].eventLoop.run {}
      await #expect(throws: NodeCallError.timedOut) {
        try await nodes[0].call(other, json: Cart(), as: Int.self, within: .milliseconds(20))
      }
      #expect(await ends.first { _ in true } == true, "the handler's task ends with its call")
    }
  }

  private enum Departure: CaseIterable { case cancellation, deadline, callerStops, serverStops }

  @Test("A handler has ten seconds after its caller has gone, and is then cancelled")
  func gracePeriod() async throws {
    // All at the same time, because each waits for the whole period.
    try await withThrowingDiscardingTaskGroup { group in
      for departure in Departure.allCases { group.addTask { try await outlive(departure) } }
    }
  }

  private func outlive(_ departure: Departure) async throws {
    try await withNodes(["a", "b"]) { _, nodes in
      let other: Int = try #require(await nodes[1].status()).node
      let (beginnings, beginning) = AsyncStream.makeStream(of: Void.self)
      let (ends, ending) = AsyncStream.makeStream(of: ContinuousClock.Instant?.self)
      nodes[1].onCall(as: Cart.self) { _, _ in
        beginning.yield()
        try? await Task.sleep(for: .seconds(120))
        ending.yield(Task.isCancelled ? .now : nil)
        return 0
      }
      let limit: Duration = departure == .deadline ? .milliseconds(500) : .seconds(120)
      let began: ContinuousClock.Instant = .now
      let call = Task {
        while true {
          do {
            return try await nodes[0].call(other, json: Cart(), as: Int.self, within: limit)
          } catch NodeCallError.noLink {
            try await Task.sleep(for: .milliseconds(1))
          }
        }
      }
      for await _ in beginnings { break }
      switch departure {
      case .cancellation: call.cancel()
      case .deadline: break
      case .callerStops: await nodes[0].shutdownAtOnce()
      case .serverStops: await nodes[1].shutdownAtOnce()
      }
      await #expect(throws: (any Error).self) { try await call.value }
      let end: ContinuousClock.Instant? = await ends.first { _ in true } ?? nil
      #expect(try #require(end, "\(departure) cancels the task") - began >= .seconds(10))
    }
  }
}
