import AloftAtomics
import AloftEngine
import AloftQueue
import AloftRegistry
import AloftSim
import Testing

/// The guarantee of `Transport`: a loop accepts the items of one sender in their order, whichever
/// way each takes. Senders choose their ways at random, and the rings are small enough to overflow.
struct TransportOrderTests {
  private enum Sender: UInt64, CaseIterable {
    case thread, firstSibling, secondSibling
    /// A task that continues on a random sibling, or outside the loops, for each burst.
    case task
  }

  private enum Way: CaseIterable {
    case smallCopy, largeCopy, block, sharedBlock, job, unrefusedJob, sureJob, broadcast
    /// A `ForeignSender`, which only the thread uses.
    case batch
  }

  private final class History: @unchecked Sendable {
    // @unchecked: a simulated world has one thread.
    let scene: Scene
    let script: MailScript
    let mailbox: MailboxID
    /// Each number holds its sender in the top half, and its place in the sender's order below.
    private(set) var accepted: [UInt64] = []
    private(set) var hasUsedLane: Bool = false
    private(set) var hasFilledInbox: Bool = false
    private let names: Names
    private var sentCounts: [Sender: UInt64] = [:]

    private var receiver: EventLoop { scene.loop }

    init(seed: UInt64) throws {
      scene = try Scene(seed: seed, SimOptions(), loops: 3) { options in
        (options.laneCapacity, options.inboxCapacity) = seed % 2 == 0 ? (8, 16) : (64, 256)
        options.threadBacklogMin = 2
      }
      names = Names(loops: scene.loops)
      script = MailScript(in: scene.world)
      var id = MailboxID(rawValue: 0)
      scene.on(scene.loop, run: 100) { [scene, script] in
        id = try! scene.loop.mailboxes.open(handler: script)
      }
      mailbox = id
      try Self.withGroup { try names.join($0, .mailbox(id.rawValue)) }
    }

    private static func withGroup<Value>(_ body: (NameKey) throws -> Value) rethrows -> Value {
      try withUnsafePointer(to: try! HashedName("all")) { try body(HashedName.key(at: $0)) }
    }

    func below(_ limit: Int) -> Int { scene.world.random.below(limit) }

    /// Lets one sender send a burst, at the next opportunity.
    func startBurst() {
      let sender: Sender = Sender.allCases[below(Sender.allCases.count)]
      switch sender {
      case .thread: burst(of: sender)
      case .task where below(3) == 0: burst(of: sender)
      case .task:
        scene.loops[1 + below(2)].executeUnrefused { Task.immediate { self.burst(of: sender) } }
      case .firstSibling: scene.loops[1].executeUnrefused { self.burst(of: sender) }
      case .secondSibling: scene.loops[2].executeUnrefused { self.burst(of: sender) }
      }
    }

    private func burst(of sender: Sender) {
      // Runs of small copies make packets, and earn the thread a lane.
      for _ in 0...below(6) {
        let way: Way = below(3) == 0 ? .smallCopy : Way.allCases[below(Way.allCases.count)]
        for _ in 0...below(way == .smallCopy ? 40 : 3) {
          sentCounts[sender, default: 0] += 1
          let number: UInt64 = sender.rawValue << 32 | sentCounts[sender]!
          if send(number, by: way == .batch && sender != .thread ? .block : way) {
            accepted.append(number)
          }
        }
      }
      hasUsedLane = hasUsedLane || receiver.threadLanes.count > 0
    }

    /// A job sends its number on the receiver, behind all that has arrived, and records it there.
    private func send(_ number: UInt64, by way: Way) -> Bool {
      let job: @Sendable () -> Void = { [self] in
        if send(number, by: .block) { accepted.append(number) }
      }
      switch way {
      case .smallCopy, .largeCopy:
        let words: [UInt64] = Array(repeating: number, count: way == .smallCopy ? 1 : 50)
        return words.withUnsafeBytes { mailbox.send(copying: $0) } == .accepted
      case .block: return MessageRouter.send(.carrying(number), to: mailbox) == .accepted
      case .sharedBlock:
        let message: Message = .carrying(number)
        return MessageRouter.send(message.share(), to: mailbox) == .accepted
      case .broadcast: return Self.withGroup { names.broadcast(.carrying(number), to: $0) }.0 == 1
      case .batch:
        let sender = ForeignSender(scene.loops)
        defer { sender.flush() }
        return withUnsafeBytes(of: number) { sender.send(copying: $0, to: mailbox) } == .accepted
      case .job: do { try receiver.execute(job) } catch { hasFilledInbox = true }
      case .unrefusedJob: receiver.executeUnrefused(job)
      case .sureJob: receiver.executeSurely(job)
      }
      return false
    }
  }

  @Test("Each sender's messages, broadcasts and jobs arrive in order, and a drain loses none")
  func mixedWays() throws {
    var (withLane, withFullInbox): (Int, Int) = (0, 0)
    for seed: UInt64 in 1...60 {
      let history = try History(seed: seed)
      let (loop, mailbox) = (history.scene.loop, history.mailbox)
      let closingStep: Int = 60 + history.below(40)
      for step in 0..<100 {
        history.startBurst()
        if step == closingStep {
          loop.executeUnrefused { loop.mailboxes.close(mailbox, drain: true) }
        }
        for _ in 0..<history.below(4) { _ = history.scene.world.step() }
      }
      history.scene.run(5_000)
      let got: [UInt64] = history.script.got[mailbox] ?? []
      for sender in Sender.allCases {
        let expected: [UInt64] = history.accepted.filter { $0 >> 32 == sender.rawValue }.sorted()
        let isInOrder: Bool = got.filter { $0 >> 32 == sender.rawValue } == expected
        #expect(isInOrder, "seed \(seed), sender \(sender)")
      }
      #expect(history.script.drains == [mailbox], "seed \(seed)")
      if history.hasUsedLane { withLane += 1 }
      if history.hasFilledInbox { withFullInbox += 1 }
      history.scene.end()
    }
    #expect(withLane >= 10 && withFullInbox >= 10, "the histories miss some of the ways")
  }
}
