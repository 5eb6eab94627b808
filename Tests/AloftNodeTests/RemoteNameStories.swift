import Aloft
import AloftNode
import NodeSupport
import Synchronization
import Testing

/// Calls, monitors and back-pressure work for another node's names as for a node's own.
@Suite(.serialized, .timeLimit(.minutes(3)))
struct RemoteNameStories {
  private struct Shortage: Error {}

  private final class Desk: MailboxHandler {
    private let notes = Mutex<[String]>([])

    var all: [String] { notes.withLock { $0 } }

    func add(_ note: String) { notes.withLock { $0.append(note) } }

    func received(_ mailbox: Mailbox, _ message: consuming Message) throws {
      add(message.text)
      switch message.text {
      case "count": message.reply("\(all.count)")
      case "refuse": message.refuse(Shortage())
      case "fail": throw Shortage()
      default: break
      }
    }
  }

  /// Registers a mailbox at the second node, and returns it as the first one finds it.
  private func share(_ mailbox: Mailbox, as name: String, _ nodes: [TestNode]) async throws
    -> Mailbox
  {
    try nodes[1].runtime.registry.register(name, mailbox)
    try await eventually(name) { nodes[0].runtime.registry.lookUp(name) != nil }
    guard case .mailbox(let found) = nodes[0].runtime.registry.lookUp(name) else {
      throw NodeTestError("\(name) is no mailbox")
    }
    return found
  }

  @Test("A call waits for the name, keeps its order with sends, and gets errors back")
  func calls() async throws {
    try await withCluster(["a", "b"], eventLoops: 2) { nodes, _ in
      let registry: Registry = nodes[0].runtime.registry
      async let early: String = registry.call("count", to: "desk", within: .seconds(60))
      var options = MailboxOptions()
      options.capacity = 2
      let desk: Mailbox = try await nodes[1].runtime.mailbox(options, handler: Desk())
      let far: Mailbox = try await share(desk, as: "desk", nodes)
      #expect(try await early == "1")
      for loop in nodes[0].runtime.eventLoops {
        let task = Task(executorPreference: loop.executor) {
          for _ in 0..<99 { #expect(far.send("note") == .accepted) }
          return try await far.call("count", within: .seconds(60))
        }
        #expect(try await task.value == "\(101 + 100 * loop.index)")
      }
      let failures: [(String, AloftError.Code)] = [("refuse", .refused), ("note", .noReply)]
      for (text, code) in failures {
        let error = await #expect(throws: AloftError.self) {
          try await registry.call(text, to: "desk")
        }
        #expect(error?.code == code)
      }
      let silent: AsyncMailbox = try await nodes[1].runtime.mailbox()
      let farSilent: Mailbox = try await share(silent.mailbox, as: "silent", nodes)
      let caller = Task { try await farSilent.call("wait", within: .seconds(120)) }
      let kept: Mailbox.IncomingCall? = await silent.next()?.incomingCall
      #expect(kept?.isAwaited == true)
      caller.cancel()
      try await eventually("the cancellation") { kept?.isAwaited == false }
      desk.close()
      try await eventually("its end") { !desk.isOpen }
      let error = await #expect(throws: AloftError.self) { try await far.call("count") }
      #expect(error?.code == .closed)
    }
  }

  @Test("Monitors hear of the end of another node's mailbox, and links don't")
  func monitors() async throws {
    try await withCluster(["a", "b"]) { nodes, _ in
      let here: Runtime = nodes[0].runtime
      let seen = Desk()
      for reason in ["closed", "failed"] {
        let desk: Mailbox = try await nodes[1].runtime.mailbox(handler: Desk())
        let far: Mailbox = try await share(desk, as: reason, nodes)
        let linked: Mailbox = try await here.mailbox(handler: Desk())
        try await nodes[0].node.eventLoop.run {
          here.monitor(far) { seen.add("\($0)") }
          here.link(far, linked)
        }
        _ = try await far.call("count", within: .seconds(60))
        if reason == "closed" { desk.close() } else { _ = far.send("fail") }
        try await eventually(reason) { seen.all.last == reason }
        #expect(linked.isOpen)
        guard reason == "closed" else { continue }
        here.monitor(far) { seen.add("\($0)") }
        try await eventually("gone") { seen.all.last == "gone" }
      }
      #expect(seen.all == ["closed", "gone", "failed"])
    }
  }

  @Test("A stuck mailbox holds up its own senders only, and loses nothing")
  func stuck() async throws {
    try await withCluster(["a", "b"]) { nodes, _ in
      var options = MailboxOptions()
      options.capacity = 10
      let slow: AsyncMailbox = try await nodes[1].runtime.mailbox(options)
      let far: Mailbox = try await share(slow.mailbox, as: "slow", nodes)
      let desk: Mailbox = try await share(
        nodes[1].runtime.mailbox(handler: Desk()), as: "desk", nodes)
      var count: Int = 0
      while count < 5_000,
        far.send(Array(repeating: UInt8(count % 256), count: 20_000)) == .accepted
      {
        count += 1
        if count % 500 == 0 { _ = try await desk.call("count", within: .seconds(60)) }
      }
      #expect(count < 5_000)
      let error = await #expect(throws: AloftError.self) {
        try await far.send(Message(copying: "late"), within: .milliseconds(20))
      }
      #expect(error?.code == .timedOut)
      let last: [UInt8] = [UInt8(count % 256)]
      async let waited: Void = far.send(Message(copying: last), within: .seconds(60))
      _ = try await desk.call("count", within: .seconds(60))
      var firsts: [UInt8] = []
      for await bytes in slow.messages.prefix(count + 1) { firsts.append(bytes[0]) }
      try await waited
      #expect(firsts == (0...count).map { UInt8($0 % 256) })
    }
  }

  @Test("A node calls itself, with refusals, deadlines and cancellation")
  func ownCalls() async throws {
    try await withCluster(["a"]) { nodes, _ in
      let node: Node = nodes[0].node
      let own: Int = await nodes[0].number
      let seen = Desk()
      await #expect(throws: NodeCallError.refused(code: 1)) { try await node.call(own, []) }
      node.onCall { call, bytes in
        if bytes.isEmpty { return call.reply([UInt8(call.from)]) }
        seen.add("called")
        call.onCancelled { seen.add("cancelled") }
      }
      #expect(try await node.call(own, []) == [UInt8(own)])
      let task = Task { try await node.call(own, [1], within: .seconds(120)) }
      try await eventually("the call") { seen.all == ["called"] }
      task.cancel()
      try await eventually("its end") { seen.all == ["called", "cancelled"] }
      await #expect(throws: NodeCallError.timedOut) {
        try await node.call(own, [1], within: .milliseconds(20))
      }
    }
  }

  @Test("Both nodes are told when they have one name, also by a handler that comes late")
  func conflict() async throws {
    try await withCluster(["a", "b"]) { nodes, _ in
      let seen = Desk()
      await nodes[1].node.onNameConflict { seen.add("b \($0) \($1)") }
      _ = try await share(nodes[1].runtime.mailbox(handler: Desk()), as: "boss", nodes)
      let rival: Mailbox = try await nodes[0].runtime.mailbox(handler: Desk())
      try nodes[0].runtime.registry.takeOver("boss", rival)
      try await eventually("the first") { seen.all.count == 1 }
      await nodes[0].node.onNameConflict { seen.add("a \($0) \($1)") }
      #expect(await seen.all == ["b boss \(nodes[0].number)", "a boss \(nodes[1].number)"])
    }
  }
}
