import AloftCluster
import AloftEngine
import AloftMembership
import AloftNodeSim
import AloftSession
import AloftSimRandom
import TestSupport
import Testing

/// What an entity's commits store: batches, keys, and the journal.
struct EntityCommitStories {
  @Test("Waiting calls share a commit, in which an error undoes only its own call")
  func batch() throws {
    let scene = try EntityScene()
    scene.hostNotebooks(sharing: true)
    scene.ask("a", "pad")
    let before: UInt64 = scene.entryCount
    for number in 0..<200 { scene.call("a", Array((number % 2 == 0 ? "+1" : "+x fail").utf8)) }
    scene.awaitAnswers()
    #expect(scene.entryCount - before < 10 && scene.failures.count == 100)
    for words in ["+2", "pad", "+3"] { scene.call("a", Array(words.utf8)) }
    for _ in 0..<2 { scene.call("a", Array("+4".utf8), key: "twice") }
    scene.awaitAnswers()
    #expect(scene.failures.dropFirst(100) == [.limit])
    #expect(
      try scene.text(of: "a").dropFirst(300_000) == String(repeating: "1", count: 100) + "234")
    scene.end()
  }

  @Test(
    "No key is applied twice within two minutes, however many follow", .slowInDebug,
    arguments: [false, true], [nil, NodeSimOptions.Standby.synchronous])
  func keys(sharing: Bool, store: NodeSimOptions.Standby?) throws {
    let scene = try EntityScene(store: store)
    scene.hostNotebooks(sharing: sharing)
    let count: Int = sharing ? 9_000 : 600
    #expect(scene.ask("a", "+1", key: "first") == "1")
    for number in 0..<count {
      scene.call("a", key: "\(number)")
      if number % 300 == 299 { scene.awaitAnswers() }
    }
    #expect(scene.failures.isEmpty)
    scene.restart()
    for key in ["first", "\(count - 257)"] {
      #expect(scene.ask("a", "+2", key: key) == "uncertain")
    }
    #expect(scene.ask("a", "", key: "\(count - 256)") == "1")
    #expect(scene.ask("a", "+2", key: "\(count - 256)") == "exists")
    scene.run(ms: 200_000)
    #expect(scene.ask("a", "+3", key: "first") == "13")
    scene.end()
  }

  @Test("Saves that need no write don't grow the stack", .slowInDebug)
  func emptySaves() throws {
    let scene = try EntityScene()
    scene.options.queueMax = 50_000
    scene.host { step, worker, _ in
      if case .call(let message) = step { try? worker.save(message) }
      guard case .call([1]) = step else { return worker.finish(.success([])) }
      _ = worker.home.timers.start(afterMilliseconds: 3_000) { worker.finish(.success([])) }
    }
    scene.call("a", [1])
    for _ in 0..<10 {
      for _ in 0..<2_000 { scene.call("a") }
      scene.run(ms: 100)
    }
    scene.awaitAnswers()
    #expect(scene.replies.count == 20_001)
    scene.end()
  }

  @Test("A keyed call writes little more than its own reply", .slowInDebug)
  func bytesWritten() throws {
    let scene = try EntityScene()
    scene.hostNotebooks(sharing: false)
    var (former, written): ([UInt8], Int) = ([], 0)
    for number in 0..<800 {
      scene.ask("a", "clear +\(number) long", key: "\(number)")
      let record: [UInt8] = try scene.storedRecord(of: "a")
      written += record.count - (record.starts(with: former) ? former.count : 0)
      former = record
    }
    #expect(written / 800 < 3_000 && former.count < 600_000)
    scene.restart()
    #expect(scene.ask("a", "clear +600 long", key: "600").hasPrefix("600."))
    scene.end()
  }

  @Test("A journal is read as it was written, and a damaged one is refused or read without a trap")
  func journal() throws {
    let scene = try EntityScene()
    scene.hostNotebooks(sharing: true)
    var random = SimRandom(seed: 1)
    var (text, words, reply, timers): (String, String, String, Int) = ("", "", "", 0)
    for number in 0..<testSize(300, long: 3_000) {
      let sends: Bool = random.chance(40) && timers < 100
      (text, timers) = ("\(number)", timers + (sends ? 1 : 0))
      words = "clear +\(text) long" + (sends ? " b@\(9_000_000 - random.below(9))<+1" : "")
      reply = scene.ask("a", words, key: text)
      let before: EntityDescription = try #require(try scene.describe("a"))
      #expect(before.outbox.count == timers)
      if random.chance(20), !before.outbox.isEmpty {
        try scene.remove("a", message: before.outbox[random.below(timers)].id)
        timers -= 1
      }
      let kept: EntityDescription = try #require(try scene.describe("a"))
      var bytes: [UInt8] = try Array(repeating: 0, count: 8) + scene.storedRecord(of: "a")
      let read: EntityDescription = try ByteReader.read(bytes, EntityDescription.init)
      #expect(read.state == kept.state && read.outbox.map(\.id) == kept.outbox.map(\.id))
      for _ in 0..<5 {
        bytes[8 + random.below(min(bytes.count - 8, random.chance(50) ? 200 : .max))] &+= 1
        _ = try? ByteReader.read(bytes.dropLast(random.below(2) * 40), EntityDescription.init)
      }
    }
    scene.restart()
    #expect(scene.ask("a", words, key: text) == reply)
    scene.end()
  }

  @Test("Entities of a kind that no node hosts are listed, read and removed", arguments: [1, 3])
  func unhosted(nodes: Int) throws {
    let scene = try EntityScene(nodes: nodes)
    scene.hostNotebooks(sharing: false)
    scene.callAll(50, Array("+1".utf8))
    scene.ask("keyed", "", key: "k")
    scene.isHosting = false
    scene.restart()
    #expect(try scene.list() == (0..<50).map { "e\($0)" }.sorted() && scene.list("other") == [])
    #expect(try scene.text(of: "e7") == "1" && scene.describe("keyed") == nil)
    for number in 1..<50 { #expect(try scene.remove("e\(number)")) }
    #expect(try scene.list(nil) == ["e0"])
    scene.isHosting = true
    #expect(scene.ask("e49", "+2") == "2")
    scene.end()
  }
}
