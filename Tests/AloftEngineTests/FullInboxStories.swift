import AloftAtomics
import AloftEngine
import AloftQueue
import AloftRegistry
import Testing

/// A mailbox's only limit is its capacity: a loop's full inbox refuses no message.
struct FullInboxStories {
  @Test("A thread's messages all arrive in order", arguments: ["blocks", "copies", "sender"])
  func fromThread(way: String) throws {
    let scene: Scene = try Scene()
    let script = MailScript(in: scene.world)
    let id: MailboxID = scene.mailbox(script)
    let sender = ForeignSender(scene.loops)
    let numbers: [UInt64] = Array(0..<20_000)
    for number in numbers {
      let result: SendResult = withUnsafeBytes(of: number) { bytes in
        switch way {
        case "blocks": send(number, to: id)
        case "copies": id.send(copying: bytes)
        default: sender.send(copying: bytes, to: id)
        }
      }
      try #require(result == .accepted)
      if number % 7_001 == 7_000 { scene.run(1) }
    }
    sender.flush()
    scene.run(1_000)
    #expect(script.got[id] == numbers)
    scene.end()
  }

  @Test("So do those of another loop, also if the mailbox is closed behind them")
  func fromLoop() throws {
    let scene: Scene = try Scene(loops: 2)
    let script = MailScript(in: scene.world)
    let id: MailboxID = scene.mailbox(script, on: scene.loops[1])
    let numbers: [UInt64] = Array(0..<100_000)
    scene.on(scene.loop) {
      #expect(numbers.allSatisfy { send($0, to: id) == .accepted })
      EventLoop.withMailboxLoop(id) { $0.mailboxes.close(id, drain: true) }
    }
    #expect(scene.world.run(milliseconds: 100_000) { script.ends[id] == [.closed] })
    #expect(script.got[id] == numbers)
    scene.end()
  }

  @Test("A mailbox gets the broadcasts for which its loop's backlog has no room")
  func beyondBacklog() throws {
    let scene: Scene = try Scene { $0.inboxCapacity = 1 }
    let names = Names(loops: scene.loops)
    let script = MailScript(in: scene.world)
    let id: MailboxID = scene.mailbox(script)
    try [UInt8(1)].withUnsafeBytes { bytes in
      let group: NameKey = names.hashed(bytes)
      try names.join(group, .mailbox(id.rawValue))
      let large = Message(adopting: .allocate(count: 1 << 20))
      large.block.header.pointee.bytes.storeBytes(of: 7, as: UInt64.self)
      for _ in 0..<100 { #expect(names.broadcast(large.share(), to: group).accepted == 1) }
    }
    scene.run(100)
    #expect(script.got[id] == Array(repeating: 7, count: 100))
    withExtendedLifetime(names) { scene.end() }
  }
}
