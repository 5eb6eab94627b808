import Aloft
import AloftNode
import AloftSessionClient
import BenchClusterWorkloads
import BenchSupport
import Foundation

/// Sessions that are each attached at one node, their *holder*, to which their owner lends a copy.
///
/// Clients that know only the holder read and write them there. Now and then a session is written
/// elsewhere and at once read at its holder, whose copy must be gone by then. Every operation is
/// judged. This runs on the clients' node, and needs nothing of the others but their listeners.
actor HeldHistory: NodePart {
  private struct Register {
    let session: Session
    let text: String
    var judge = RegisterJudge()
    /// The place of its holder; nil between two of them.
    var holder: Int?
    var isWrittenElsewhere: Bool = false
  }

  /// The clients of one node. The kernel deals their connections out to its loops.
  private struct Door {
    let address: String
    let clients: [SessionClient]
  }

  /// Since the last order, which is answered with them.
  private struct Counts {
    var reads: Int = 0
    var writes: Int = 0
    var writesElsewhere: Int = 0
    var attachments: Int = 0
    var faults: Int = 0
  }

  private static let principalName: String = "holder"
  private static let stayMs: ClosedRange<Int> = 4_000...12_000
  private static let pauseMs: ClosedRange<Int> = 30...120
  /// A recall suspends lending for up to four seconds.
  private static let undisturbedMs: ClosedRange<Int> = 4_000...8_000
  /// From the beginning of a fault: some writes meet a lease that runs, and some one that is over.
  private static let harmMs: ClosedRange<Int> = 0...400

  private let node: Node
  private let runtime: Runtime
  private var registers: [Register] = []
  private var doors: [Int: Door] = [:]
  private var tasks: [Task<Void, Never>] = []
  private var isGoingOn: Bool = false
  private var counts = Counts()

  init(_ node: Node, _ runtime: Runtime) { (self.node, self.runtime) = (node, runtime) }

  func order(_ words: [String]) async throws -> String? {
    switch (words.first, words.dropFirst().first.flatMap { Int($0) }) {
    case ("held-doors", _): try await connect(to: words.dropFirst())
    case ("held-begin", let count?): try await begin(count)
    case ("held-harm", let place?): disturb(at: place)
    case ("held-end", _): await end()
    default: return nil
    }
    defer { counts = Counts() }
    return "held \(counts.reads) \(counts.writes) \(counts.writesElsewhere) "
      + "\(counts.attachments) \(counts.faults)"
  }

  // MARK: Orders

  /// Replaces the clients of the nodes that listen elsewhere now.
  private func connect(to addresses: ArraySlice<String>) async throws {
    for (place, text) in addresses.enumerated() where doors[place]?.address != text {
      guard let address = SocketAddress(text: text) else { throw BenchError("no address: \(text)") }
      let token: String = try Node.clientToken(for: Self.principalName, key: ClusterSettings.key)
      var options = SessionClientOptions(addresses: [address], token: token)
      options.plaintextOffLoopback = true
      // A read has to outlast a freeze, to be there when the holder wakes up.
      options.patience = .seconds(3)
      var clients: [SessionClient] = []
      for _ in runtime.eventLoops {
        clients.append(try await SessionClient.connect(runtime, options, within: .seconds(30)))
      }
      let former: Door? = doors.updateValue(Door(address: text, clients: clients), forKey: place)
      for client in former?.clients ?? [] { await client.close() }
    }
  }

  private func begin(_ count: Int) async throws {
    precondition(!isGoingOn && !doors.isEmpty, "`held-doors` comes first, and `held-end` between")
    var sessions: Sessions = node.sessions
    sessions.patience = .seconds(5)
    let principal: Principal = try await sessions.principal(Self.principalName)
    let deadline: ContinuousClock.Instant = .now + .seconds(50)
    registers = []
    while registers.count < count {
      do {
        let session: Session = try await sessions.create(state: Self.state(0), principal: principal)
        registers.append(Register(session: session, text: try await session.text))
      } catch {
        guard .now < deadline else { throw error }
        await Self.sleep(Self.pauseMs)
      }
    }
    isGoingOn = true
    tasks = registers.indices.map { index in Task { while isGoingOn { await stay(index) } } }
  }

  /// Half of this node's sessions are written elsewhere. The others keep their loans for later.
  private func disturb(at place: Int) {
    for index in registers.indices where registers[index].holder == place && Bool.random() {
      tasks.append(
        Task {
          await Self.sleep(Self.harmMs)
          await writeElsewhere(index)
        })
    }
  }

  /// Ends all operations, and reads each session once more.
  private func end() async {
    isGoingOn = false
    for task in exchange(&tasks, with: []) { await task.value }
    for index in registers.indices {
      let start: RegisterJudge.Start = registers[index].judge.begin()
      do {
        let contents: Session.Contents = try await registers[index].session.read()
        judge(index, start, contents.state, contents.version, isLast: true)
      } catch {
        report(index, "its last read failed: \(error)")
      }
    }
    for client in exchange(&doors, with: [:]).values.flatMap(\.clients) { await client.close() }
  }

  // MARK: Operations

  /// Attaches a session at a random node, and uses it there for some seconds.
  private func stay(_ index: Int) async {
    await Self.sleep(Self.pauseMs)
    guard let (place, door) = doors.randomElement() else { return }
    let start: RegisterJudge.Start = registers[index].judge.begin()
    let attachment: ClientAttachment
    do { attachment = try await session(index, at: place).attach() } catch {
      return noteIfMissing(index, error)
    }
    defer { attachment.detach() }
    judge(index, start, attachment.contents.state, attachment.contents.version)
    counts.attachments += 1
    registers[index].holder = place
    let end: ContinuousClock.Instant = .now + Self.time(Self.stayMs)
    var disturbedAt: ContinuousClock.Instant = .now + Self.time(0...Self.undisturbedMs.upperBound)
    while isGoingOn, .now < end, doors[place]?.address == door.address {
      if .now >= disturbedAt {
        await writeElsewhere(index)
        disturbedAt = .now + Self.time(Self.undisturbedMs)
      } else if Int.random(in: 0..<8) == 0 {
        // A read beside the holder's own write has to wait for it, or go to the owner.
        async let reading: Void = read(index, at: place)
        if await write(index, through: session(index, at: place)) { counts.writes += 1 }
        await reading
      } else {
        await read(index, at: place)
      }
      await Self.sleep(Self.pauseMs)
    }
    registers[index].holder = nil
  }

  /// By this node's own calls, or by a client of a third node, which may be the owner.
  private func writeElsewhere(_ index: Int) async {
    guard let holder: Int = registers[index].holder, !registers[index].isWrittenElsewhere
    else { return }
    registers[index].isWrittenElsewhere = true
    defer { registers[index].isWrittenElsewhere = false }
    let other: Int? = Bool.random() ? doors.keys.filter { $0 != holder }.randomElement() : nil
    let writer: any ClusterSession =
      if let other { session(index, at: other) } else { registers[index].session }
    guard await write(index, through: writer) else { return }
    counts.writesElsewhere += 1
    await read(index, at: holder)
  }

  private func session(_ index: Int, at place: Int) -> ClientSession {
    guard let client: SessionClient = doors[place]?.clients.randomElement() else {
      preconditionFailure("the clients outlive the operations")
    }
    return client.session(registers[index].text)
  }

  private func read(_ index: Int, at place: Int) async {
    let start: RegisterJudge.Start = registers[index].judge.begin()
    do {
      let contents: ClientSession.Contents = try await session(index, at: place).read()
      counts.reads += 1
      judge(index, start, contents.state, contents.version)
    } catch {
      noteIfMissing(index, error)
    }
  }

  /// Returns whether it was acknowledged.
  private func write(_ index: Int, through session: any ClusterSession) async -> Bool {
    let (start, number) = registers[index].judge.beginWrite()
    var outcome: HistoryOutcome = .uncertain
    do {
      outcome = .done(version: try await session.put(Self.state(number)))
    } catch {
      noteIfMissing(index, error)
      if let failure = error as? SessionFailure, failure.code != .uncertain {
        outcome = .certainlyNot
      }
    }
    watch(index, "wrote \(number), \(outcome)") { $0.wrote(number, start, expected: nil, outcome) }
    return outcome != .uncertain && outcome != .certainlyNot
  }

  // MARK: Judging

  private func judge(
    _ index: Int, _ start: RegisterJudge.Start, _ state: [UInt8], _ version: UInt64,
    isLast: Bool = false
  ) {
    let number: UInt64 = UInt64(String(decoding: state, as: UTF8.self)) ?? .max
    watch(index, "read \(number), version \(version >> 16).\(version & 0xffff)") {
      $0.read(start, number: number, version: version, isLast: isLast)
    }
  }

  private func watch(
    _ index: Int, _ what: @autoclosure () -> String, _ body: (inout RegisterJudge) -> Void
  ) {
    let before: HistoryFaults = registers[index].judge.faults
    body(&registers[index].judge)
    let after: HistoryFaults = registers[index].judge.faults
    if after != before { report(index, "\(what()): \(after)") }
  }

  /// Other errors are no faults: a harmed node need not answer.
  private func noteIfMissing(_ index: Int, _ error: any Error) {
    guard let failure = error as? SessionFailure, [.unknown, .closed].contains(failure.code)
    else { return }
    report(index, "\(failure)")
  }

  private func report(_ index: Int, _ fault: String) {
    counts.faults += 1
    let holder: String = registers[index].holder.map { "n\($0)" } ?? "no node"
    let line: String =
      "session \(index), held at \(holder): \(fault): \(registers[index].judge.text)\n"
    try? FileHandle.standardError.write(contentsOf: Data(line.utf8))
  }

  private static func state(_ number: UInt64) -> [UInt8] { Array(String(number).utf8) }

  private static func time(_ milliseconds: ClosedRange<Int>) -> Duration {
    .milliseconds(Int.random(in: milliseconds))
  }

  private static func sleep(_ milliseconds: ClosedRange<Int>) async {
    try? await Task.sleep(for: time(milliseconds))
  }
}
