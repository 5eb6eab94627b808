import AloftAtomics
import AloftEngine
import AloftQueue
import AloftSim
import TestSupport
import Testing

/// Small messages travel by value, and others in blocks of their own: a receiver can't tell.
struct PacketStories {
  /// Notes whole messages.
  final class Keeper: MailboxHandler, @unchecked Sendable {
    // @unchecked: a simulated world has one thread.
    struct Received: Equatable {
      var tag: UInt64
      var bytes: [UInt8]
    }
    var got: [MailboxID: [Received]] = [:]

    override func received(_ mailbox: MailboxID, _ message: consuming Message) {
      let bytes = message.withUnsafeBytes { Array($0) }
      got[mailbox, default: []].append(Received(tag: message.tag, bytes: bytes))
    }
  }

  /// Around what a packet takes, and what pools have blocks for.
  private static let sizes = [0, 1, 7, 8, 9, 63, 64, 65, 255, 256, 257, 1_000, 70_000]

  /// Every third one is sent as bytes, which have no tag.
  private static func message(_ number: Int, _ random: inout SplitMix64) -> Keeper.Received {
    let count = sizes[Int(random.next() % UInt64(sizes.count))]
    return Keeper.Received(
      tag: number % 3 == 0 ? 0 : UInt64(number), bytes: pattern(count, from: number))
  }

  private static func block(_ message: Keeper.Received) -> MessageBlock {
    let block = message.bytes.withUnsafeBytes { MessageMemory.newMessage(copying: $0) }
    block.header.pointee.tag = message.tag
    return block
  }

  @Test(
    "Messages of all sizes arrive whole and in order, with their tags",
    arguments: 1...(isQuickRun ? 1 : 10))
  func sizes(seed: Int) throws {
    let scene = try Scene(seed: UInt64(seed), SimOptions(), loops: 2)
    let keeper = Keeper()
    let ids = (0..<3).map { _ in scene.mailbox(keeper, MailboxLimits(capacity: 10_000)) }
    var random = SplitMix64(seed: UInt64(seed))
    var sent: [MailboxID: [Keeper.Received]] = [:]
    // A sibling's, of which some share their bytes with a message that stays here.
    scene.on(scene.loops[1], run: 100) {
      for number in 0..<400 {
        let (id, message) = (ids[number % 3], Self.message(number, &random))
        sent[id, default: []].append(message)
        if number % 3 == 0 {
          let result = message.bytes.withUnsafeBytes { id.send(copying: $0) }
          #expect(result == .accepted)
        } else {
          let block = Self.block(message)
          let isShared = number % 5 == 0
          if isShared { MessageBlock.retain(block) }
          #expect(MessageRouter.send(block, to: id) == .accepted)
          if isShared { MessageBlock.release(block) }
        }
      }
    }
    #expect(keeper.got == sent)
    (keeper.got, sent) = ([:], [:])
    // And those of a thread of the application's.
    do {
      let sender = ForeignSender(scene.loops)
      for number in 0..<1_000 {
        let (id, message) = (ids[number % 3], Self.message(number, &random))
        sent[id, default: []].append(message)
        let send = {
          guard number % 3 == 0 else { return sender.send(Self.block(message), to: id) }
          return message.bytes.withUnsafeBytes { sender.send(copying: $0, to: id) }
        }
        #expect(send() == .accepted)
        if number % 50 == 0 {
          sender.flush()
          scene.run(1)
        }
      }
    }
    scene.run(100)
    #expect(keeper.got == sent)
    for loop in scene.loops {
      scene.on(loop) {}
      loop.messages.takeReturned()
      #expect(loop.messages.countBlocksOut() == 1, "what is received into")
    }
    scene.end()
  }

  @Test("Messages that come too late are counted, however they travel")
  func late() throws {
    let scene = try Scene(loops: 2)
    let keeper = Keeper()
    let id = scene.mailbox(keeper)
    scene.on(scene.loops[1], run: 0) {
      for number in 0..<50 { #expect(send(UInt64(number), to: id) == .accepted) }
      scene.loop.requestStop()
    }
    scene.run(1_000)
    let lost = scene.loop.mailStatistics.deadLetters.load(ordering: .relaxed)
    #expect((keeper.got[id]?.count ?? 0) + Int(lost) == 50)
    scene.end()
  }
}
