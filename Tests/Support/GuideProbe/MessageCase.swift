import Aloft
import AloftNode
import Glibc

/// One message, call or wait of a task on a loop, with its receiver's work.
enum MessageCase: String {
  case record, job, ready
  case sendByName = "send-name"
  case broadcast
  case nodeCall = "node-call"
  case nodeCallback = "node-callback"

  private final class Sink: MailboxHandler, WorkerHandler {
    func received(_ mailbox: Mailbox, _ message: consuming Message) {}
    func received(_ worker: Worker, _ message: consuming Message) {}
  }

  /// Calls by callback, each of which makes the next one.
  private struct Chain: Sendable {
    let node: Node
    let target: Int
    let end: CheckedContinuation<Void, any Error>

    func call(_ count: Int) {
      guard count > 0 else { return end.resume() }
      node.call(target, "tea".utf8.span.bytes) { _, error in
        if let error { end.resume(throwing: error) } else { call(count - 1) }
      }
    }
  }

  func prepare(_ rig: Rig) async throws -> Work {
    switch self {
    case .record, .job, .sendByName, .broadcast: try await prepareMessages(rig)
    case .nodeCall, .nodeCallback: try await prepareCalls(rig)
    case .ready: Self.prepareWaits(rig)
    }
  }

  private func prepareMessages(_ rig: Rig) async throws -> Work {
    let (runtime, input) = (rig.runtime, try Queue())
    let mailbox: Mailbox = try await runtime.mailbox(.init(capacity: 4_096), handler: Sink())
    try runtime.registry.register("ada", mailbox)
    let (room, jobs) = (try runtime.registry.group("room"), try runtime.registry.group("jobs"))
    try room.join(mailbox)
    let supervisor: Supervisor = try await runtime.supervise()
    var options = WorkerOptions()
    options.mailbox.capacity = 4_096
    if let worker: Mailbox = try await supervisor.addWorker(options: options, { Sink() }).mailbox {
      try jobs.join(worker)
    }
    return rig.callers { _, count in
      for _ in 0..<count / 2 {
        switch self {
        case .record:
          // From docs/guides/MAILBOXES.md:
          for record in ["login", "logout"] { try await input.push(record, within: .seconds(5)) }
          // End.
          while let record: Message = input.tryPop() {
            // From docs/guides/MAILBOXES.md:
            try await mailbox.send(record, within: .seconds(5))
            // End.
          }
        case .job:
          for job in ["a.png", "b.png"] {
            let isRefused: Bool =
              // From docs/guides/WORKERS.md:
              jobs.send(job) != .accepted
            // End.
            precondition(!isRefused, "the worker has no room")
          }
        case .sendByName:
          for _ in 0..<2 {
            // From docs/guides/NAMES.md:
            runtime.registry.send("psst", to: "ada")
            // End.
          }
        default:
          for _ in 0..<2 {
            // From docs/guides/NAMES.md:
            try await room.broadcast("hello", within: .seconds(5))
            // End.
          }
        }
      }
      // The receiver's turn belongs to the count.
      await Task.yield()
      withExtendedLifetime(supervisor) {}
    }
  }

  private func prepareCalls(_ rig: Rig) async throws -> Work {
    let till: Node = try await rig.join()
    let shop: Node = try await rig.joinPeer(to: till)
    // From docs/guides/NODES.md:
    shop.onCall { call, item in call.reply("3 euros") }
    // End.
    guard let peer = await till.status()?.members.first(where: { $0.name == shop.name }) else {
      preconditionFailure("the second node is no member")
    }
    // What follows a join must not fall into the count.
    while await till.status()?.members.allSatisfy({ $0.slots > 0 }) != true {
      try await Task.sleep(for: .milliseconds(100))
    }
    try await Task.sleep(for: .seconds(2))
    return rig.callers { _, count in
      guard self == .nodeCall else {
        return try await withCheckedThrowingContinuation {
          Chain(node: till, target: peer.node, end: $0).call(count)
        }
      }
      for _ in 0..<count {
        let price: [UInt8] =
          // From docs/guides/NODES.md:
          try await till.call(peer.node, Array("tea".utf8))
        // End.
        precondition(price.count == 7, "the call has had another answer")
      }
    }
  }

  /// Each caller has a pipe that stays readable, in the place of a database's socket.
  private static func prepareWaits(_ rig: Rig) -> Work {
    let pipes: [Int32] = (0..<Rig.callerCount).map { _ in
      var ends: [Int32] = [0, 0]
      precondition(pipe(&ends) == 0 && write(ends[1], "x", 1) == 1, "there is no pipe")
      return ends[0]
    }
    // swift-format-ignore: AlwaysUseLowerCamelCase
    @Sendable func PQsocket(_ handle: Int) -> Int32 { pipes[handle] }
    return rig.callers { [loop = rig.loop] handle, count in
      let events: DescriptorEvents = .readable
      for _ in 0..<count {
        // From docs/guides/POOLS.md:
        let here = EventLoop.current ?? loop
        try await here.ready(descriptor: PQsocket(handle), for: events, within: .seconds(5))
        // End.
      }
    }
  }
}
