import AloftEngine
import AloftQueue
import Testing

/// What a loop keeps of mailboxes follows what there is, and not what there ever was.
struct GrowthStories {
  @Test("Connections that have ended feed no mailbox, wherever they were", arguments: [0, 1])
  func feeders(loop: Int) throws {
    let scene = try Scene(loops: 2)
    let server = Script(scene.loops[loop])
    scene.listen(server, on: scene.loops[loop])
    let mailbox = scene.mailbox(MailScript(in: scene.world))
    func feeders() -> Int {
      var count = 0
      scene.on(scene.loop) { count = scene.loop.feeders.count(of: mailbox) }
      return count
    }
    for round in 1...3 {
      let peers = (0..<20).map { _ in scene.world.connectPeer(to: scene.address) }
      scene.run(10)
      #expect(server.ids.count == 20 * round)
      scene.on(scene.loop, run: 10) {
        // Those of former rounds are gone already.
        for id in server.ids { #expect(scene.loop.feeders.attach(id, to: mailbox)) }
        for id in server.ids.suffix(5) { scene.loop.feeders.detach(id, from: mailbox) }
      }
      #expect(feeders() == 15)
      for peer in peers { peer.finish() }
      scene.on(scene.loops[loop], run: 10) {
        for id in server.ids { scene.loops[loop].connections.close(id) }
      }
      #expect(feeders() == 0)
    }
    scene.end()
  }

  @Test("A mailbox's options are kept for as long as one has them")
  func options() throws {
    let scene = try Scene()
    let handler = MailScript(in: scene.world)
    for round in 0..<5 {
      scene.on(scene.loop) {
        for number in 1...200 {
          let options = MailboxLimits(capacity: UInt32(200 * round + number))
          guard let id = try? scene.loop.mailboxes.open(options, handler: handler) else {
            Issue.record("no mailbox with \(options)")
            continue
          }
          scene.loop.mailboxes.close(id)
        }
      }
    }
    #expect(handler.ends.count == 1_000)
    #expect(scene.loop.mailboxes.optionSetCount == 200)
    scene.end()
  }
}
