import Aloft
import BenchSupport
import Foundation

/// Producers in tasks on the event loops, which send `pack` records as one message.
package func runPackedQueueOnLoops(_ shape: QueueShape, pack: Int) async throws -> QueueOutcome {
  let rig: QueueRig = try await QueueRig(shape, fromThreads: false)
  let loops: [EventLoop] = rig.runtime.eventLoops
  return try await rig.measurePacked {
    try await withThrowingDiscardingTaskGroup { teams in
      for loop in loops {
        let packer = Packer<QueueRecord>(on: loop, for: rig.mailboxes, recordsMax: pack)
        teams.addTask(executorPreference: loop.executor) {
          try await withThrowingDiscardingTaskGroup { team in
            for producer in stride(from: loop.index, to: shape.producers, by: shape.loops) {
              team.addTask {
                for burst in QueueBurst.all(of: producer, shape) { try await packer.send(burst) }
              }
            }
          }
          try await packer.flush()
        }
      }
    }
  }
}

/// The same on threads of their own, which share as many packers as there are loops.
package func runPackedQueueFromThreads(_ shape: QueueShape, pack: Int) async throws -> QueueOutcome
{
  let rig: QueueRig = try await QueueRig(shape, fromThreads: false)
  let packers: [LockedPacker] = (0..<shape.loops).map { _ in LockedPacker(rig, recordsMax: pack) }
  return try await rig.measurePacked {
    try await withThrowingDiscardingTaskGroup { threads in
      for producer in 0..<shape.producers {
        let packer: LockedPacker = packers[producer % packers.count]
        threads.addTask {
          try await onThread {
            for burst in QueueBurst.all(of: producer, shape) { try packer.send(burst) }
          }
        }
      }
    }
    try await onThread { for packer in packers { try packer.flush() } }
  }
}

private func onThread(_ body: @escaping @Sendable () throws -> Void) async throws {
  try await withCheckedThrowingContinuation { continuation in
    Thread.detachNewThread { continuation.resume(with: Result(catching: body)) }
  }
}

/// What `Packer` is to tasks, for threads: they take turns by a lock, and block without room.
private final class LockedPacker: @unchecked Sendable {
  // @unchecked: `lock` guards the sender and the packs. A `Mutex` would spin before it sleeps.
  private let lock = NSLock()
  private let sender: MailboxSender
  private let packs: Packs<QueueRecord>
  private let mailboxes: [Mailbox]

  init(_ rig: QueueRig, recordsMax: Int) {
    sender = rig.runtime.makeSender()
    packs = Packs(count: rig.mailboxes.count, recordsMax: recordsMax)
    mailboxes = rig.mailboxes
  }

  func send(_ burst: QueueBurst) throws {
    try lock.withLock {
      var source: QueueBurst = burst
      while let index = packs.fill(from: &source) { try sendPack(index) }
      try sender.flush(within: .seconds(30))
    }
  }

  func flush() throws {
    try lock.withLock {
      for index in mailboxes.indices { try sendPack(index) }
      try sender.flush(within: .seconds(30))
    }
  }

  private func sendPack(_ index: Int) throws {
    guard let message = packs.take(index, for: sender) else { return }
    try sender.send(message, to: mailboxes[index], within: .seconds(30))
  }
}

/// 64 bytes, laid out as a `QueuePayload`.
struct QueueRecord: BitwiseCopyable {
  let route: UInt64
  let sequence: UInt64
  let sentAt: UInt64
  let rest: (UInt64, UInt64, UInt64, UInt64, UInt64) = (0, 0, 0, 0, 0)
}

/// Some of a producer's records, which go to the receivers in turn. Each is made when it is taken.
struct QueueBurst: Sequence, IteratorProtocol {
  /// Some 30 microseconds of work, after which the next producer has its turn.
  private static var recordsMax: Int { 4_096 }

  private let producer: Int
  private let receivers: Int
  private let timedMask: Int
  private let end: Int
  private var number: Int
  private var sequence: Int
  /// The receiver of the producer's first record, and of its next one.
  private let first: Int
  private var receiver: Int

  static func all(of producer: Int, _ shape: QueueShape) -> [QueueBurst] {
    let count: Int = shape.messages / shape.producers
    return stride(from: 0, to: count, by: recordsMax).map { start in
      QueueBurst(
        producer: producer, receivers: shape.receivers, timedMask: shape.timedOneIn - 1,
        end: Swift.min(count, start + recordsMax), number: start, sequence: start / shape.receivers,
        first: producer % shape.receivers, receiver: (producer + start) % shape.receivers)
    }
  }

  mutating func next() -> (Int, QueueRecord)? {
    guard number < end else { return nil }
    let index: Int = receiver
    let record = QueueRecord(
      route: UInt64(truncatingIfNeeded: producer | index &<< 32),
      sequence: UInt64(truncatingIfNeeded: sequence),
      sentAt: number & timedMask == 0 ? queueClock() : 0)
    number &+= 1
    receiver = index &+ 1 == receivers ? 0 : index &+ 1
    if receiver == first { sequence &+= 1 }
    return (index, record)
  }
}

extension QueueRig {
  /// Times `produce`, which sends all records, and their handling.
  fileprivate func measurePacked(_ produce: () async throws -> Void) async throws -> QueueOutcome {
    let total: Int = shape.messages / shape.producers * shape.producers
    let start = QueueInstant()
    do {
      try await produce()
    } catch {
      await runtime.shutdown(within: .seconds(1))
      throw error
    }
    waitUntilHandled(total)
    return await outcome(sent: total, refused: 0, from: start, to: QueueInstant())
  }
}
