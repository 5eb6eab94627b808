import AloftCluster
import AloftEngine
import AloftNodeSim
import AloftSession
import Synchronization
import Testing

/// Entities that send each other messages. `aloft-sim --bank` has their random faults.
struct EntityMessageStories {
  private final class Reports: Sendable {
    let all: Mutex<[String]> = .init([])
  }

  @Test(
    "Messages arrive as they are due, only with their step, and leave nothing behind",
    arguments: [false, true])
  func order(sharing: Bool) throws {
    let scene = try EntityScene(nodes: 3)
    scene.hostNotebooks(sharing: sharing)
    #expect(scene.ask("a", "b<+x fail") == "thrown")
    scene.ask("a", "b@3000<+4 b@2000<+3 b<+1 b<+2 a@3000<+timer")
    scene.run(ms: 1_500)
    #expect(try scene.text(of: "b") == "12")
    #expect(try scene.describe("a")?.outbox.map(\.name) == ["b", "b", "a"])
    #expect(try scene.describe("a")?.alarmIn == nil)
    scene.restart()
    scene.run(ms: 5_000)
    #expect(try scene.text(of: "b") == "1234" && scene.text(of: "a") == "timer")
    scene.ask("a", "clear b<clear")
    scene.run(ms: 1_000)
    #expect(scene.sim.hosts[0].node?.sessions.reportedSessions == 0)
    scene.ask("a", "b<+again")
    scene.run(ms: 1_000)
    #expect(try scene.text(of: "b") == "again" && scene.list() == ["b"])
    scene.end()
  }

  @Test(
    "A message that keeps failing is reported, holds up only its pair, and can be removed",
    arguments: [false, true])
  func failing(sharing: Bool) throws {
    let (scene, reports) = (try EntityScene(), Reports())
    scene.options.onFailure = { name, reason in reports.all.withLock { $0.append(name + reason) } }
    scene.hostNotebooks(sharing: sharing)
    scene.ask("a", "b<+1 b<+x,fail b<+2 c<+3")
    scene.run(ms: 20_000)
    scene.ask("c", "b<+c")
    scene.run(ms: 500)
    #expect(try scene.text(of: "b") == "1c" && scene.describe("b")?.senderCount == 0)
    #expect((4...5).contains(scene.statistics.messageFailures))
    #expect(scene.statistics.messageDelayMs > 15_000 && scene.statistics.messages == 3)
    let first: EntityDescription.Message = try #require(try scene.describe("a")?.outbox.first)
    #expect(reports.all.withLock { $0.first } == "bthe message \(first.id) of k 'a': on purpose")
    #expect(try scene.remove("a", message: first.id) && !scene.remove("a", message: first.id))
    scene.run(ms: 25_000)
    #expect(try scene.text(of: "b") == "1c2" && scene.statistics.messageDelayMs == 0)
    scene.end()
  }

  @Test("A message that ends its process pauses ever longer, and can be removed meanwhile")
  func crashing() throws {
    let scene = try EntityScene()
    var (isDoomed, crashes): (Bool, Int) = (false, 0)
    scene.hostNotebooks(sharing: false) { text, _ in
      isDoomed = text == "crash"
      return isDoomed
    }
    scene.ask("a", "b@500<+1 b@500<crash b@500<+2")
    scene.run(ms: 60_000) {
      guard isDoomed else { return false }
      (isDoomed, crashes) = (false, crashes + 1)
      scene.sim.hosts[0].kill("by a message")
      scene.sim.hosts[0].start(afterMs: 200...200)
      return false
    }
    #expect(crashes == 4)
    try scene.remove("a", message: #require(try scene.describe("a")?.outbox.first).id)
    scene.run(ms: 3_000)
    #expect(try scene.text(of: "b") == "12" && scene.describe("b")?.senderCount == 0)
    scene.end()
  }

  @Test("Two entities with full outboxes still answer each other", arguments: [false, true])
  func fullOutboxes(sharing: Bool) throws {
    let scene = try EntityScene()
    scene.hostNotebooks(sharing: sharing)
    // Each answer is three times as long as its request.
    let filler = String(repeating: "x", count: 4_000)
    for (own, other) in [("a", "b"), ("b", "a")] {
      for _ in 0..<32 { #expect(scene.ask(own, "\(other)@5000<\(own)*3<+1,\(filler)") == "") }
      #expect(scene.ask(own, "\(other)<\(filler)") == "limit")
    }
    scene.run(ms: 30_000)
    #expect(try scene.text(of: "a").count == 96 && scene.text(of: "b").count == 96)
    scene.end()
  }

  @Test("Timers that fill their outbox still replace themselves", arguments: [false, true])
  func periodicTimers(sharing: Bool) throws {
    let scene = try EntityScene()
    scene.hostNotebooks(sharing: sharing)
    let timer: String = "a@2000<again," + String(repeating: "x", count: 4_000)
    for _ in 0..<32 { #expect(scene.ask("a", timer) == "") }
    scene.ask("b", "a<" + timer)
    scene.run(ms: 11_000)
    #expect(try scene.describe("a")?.outbox.count == 32 && scene.describe("b")?.outbox.count == 1)
    #expect(scene.statistics.messages >= 4 * 32)
    scene.end()
  }

  @Test("Clean restarts don't pause the messages that a slow receiver has yet to handle")
  func restartsWithBacklog() throws {
    let scene = try EntityScene()
    scene.host { step, worker, _ in
      guard case .call(let message) = step else { return worker.finish(.success([])) }
      for _ in 0..<(message.isEmpty ? 0 : 200) {
        try? worker.send(OutgoingMessage(to: EntityName(kind: "k", name: "b"), [], delayMs: 0))
      }
      _ = worker.home.timers.start(afterMilliseconds: 200) { worker.finish(.success([])) }
    }
    scene.ask("a", "send")
    let host: SimHost = scene.sim.hosts[0]
    for _ in 0..<5 {
      host.perform { _ in host.shutDown(withinMs: 30_000) { #expect($0.isClean) } }
      #expect(scene.run(ms: 30_000) { host.node == nil })
      host.start(afterMs: 0...0)
      #expect(scene.run(ms: 3_000) { scene.statistics.messages > 1 })
      #expect(scene.statistics.messageFailures == 0)
    }
    scene.end()
  }

  @Test("More senders than a record has cursors for all get their turn", .slowInDebug)
  func manySenders() throws {
    let scene = try EntityScene(nodes: 3)
    scene.hostNotebooks(sharing: true)
    scene.callAll(1_000, Array("sum@3000<+1 sum@3000<+1".utf8))
    scene.run(ms: 8_000)
    #expect(try scene.text(of: "sum").count == 2_000 && scene.describe("sum")?.senderCount == 0)
    #expect(try scene.list() == ["sum"])
    scene.end()
  }

  @Test("A stuck sender's messages arrive, and its removal ends its step")
  func stuckSender() throws {
    let scene = try EntityScene()
    scene.hostNotebooks(sharing: false) { text, _ in text == "hang" }
    scene.ask("a", "+a b@500<+1 b@1500<+2 b@60000<+3")
    scene.call("a", Array("hang".utf8))
    scene.run(ms: 3_000)
    #expect(try scene.text(of: "b") == "12" && scene.describe("a")?.outbox.count == 1)
    #expect(try scene.remove("a") && !scene.remove("a") && scene.failures == [.uncertain])
    scene.ask("a", "b<+new")
    scene.run(ms: 70_000)
    #expect(try scene.text(of: "b") == "12new" && scene.list() == ["b"])
    scene.end()
  }
}
