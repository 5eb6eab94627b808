import Aloft
import AloftAtomics
import AloftEngine
import CAloft

/// Makes the C structs of a snapshot or a stall, which last as long as it does.
@safe
final class SnapshotMemory {
  private var blocks: [UnsafeMutableRawPointer] = unsafe []

  deinit {
    while let block = unsafe blocks.popLast() { unsafe block.deallocate() }
  }

  /// The result holds this object, until `aloft_snapshot_free`.
  func handOut(_ all: RuntimeSnapshot) -> UnsafeMutablePointer<aloft_snapshot> {
    let whole = unsafe aloft_snapshot(
      struct_size: 0, statistics: sized(aloft_statistics(all.statistics)),
      prometheus_text: text(all.prometheusText),
      loops_count: all.loops.count, loops: array(all.loops.map(loop)),
      connections_count: all.connections.count, connections: array(all.connections.map(connection)),
      mailboxes_count: all.mailboxes.count, mailboxes: array(all.mailboxes.map(mailbox)),
      pools_count: all.pools.count, pools: array(all.pools.map(pool)),
      workers_count: all.workers.count, workers: array(all.workers.map(worker)),
      owner: Unmanaged.passRetained(self).toOpaque())
    return unsafe UnsafeMutablePointer(mutating: sized(whole))
  }

  func stall(_ item: LoopStall) -> UnsafePointer<aloft_stall> {
    unsafe sized(
      aloft_stall(
        struct_size: 0, loop: UInt32(item.loop), thread: UInt32(item.thread),
        duration_ms: UInt64(item.duration.milliseconds), call: text(item.call),
        subject: text(item.subject), id: item.id ?? 0, name: text(item.name),
        text: text(item.description)))
  }

  private func loop(_ item: RuntimeSnapshot.Loop) -> UnsafePointer<aloft_loop_snapshot>? {
    unsafe sized(
      aloft_loop_snapshot(
        struct_size: 0, thread: UInt32(item.thread), has_answered: item.hasAnswered ? 1 : 0,
        is_stalled: item.isStalled ? 1 : 0, stalls: item.stalls,
        last_stall: item.lastStall.map(stall), statistics: sized(aloft_statistics(item.statistics)),
        paused_connections: UInt64(item.pausedConnections), queued_bytes: UInt64(item.queuedBytes),
        mailboxes: UInt64(item.mailboxes), waiting_messages: UInt64(item.waitingMessages),
        inbox_depth: UInt64(item.inboxDepth),
        restarts: item.restarts))
  }

  private func connection(_ item: RuntimeSnapshot.Connection) -> UnsafePointer<
    aloft_connection_snapshot
  >? {
    unsafe sized(
      aloft_connection_snapshot(
        struct_size: 0, connection: aloft_connection(id: item.id), loop: UInt32(item.loop),
        is_paused: item.isPaused ? 1 : 0, queued_bytes: UInt64(item.queuedBytes),
        name: text(item.name), peer: text(item.peer?.description)))
  }

  private func mailbox(_ item: RuntimeSnapshot.Mailbox) -> UnsafePointer<aloft_mailbox_snapshot>? {
    unsafe sized(
      aloft_mailbox_snapshot(
        struct_size: 0, mailbox: aloft_mailbox(id: item.id), loop: UInt64(item.loop),
        depth: UInt64(item.depth),
        oldest_ms: UInt64(item.statistics?.oldestAge.milliseconds ?? 0),
        handled: item.statistics?.handled ?? 0, name: text(item.name)))
  }

  private func pool(_ item: RuntimeSnapshot.Pool) -> UnsafePointer<aloft_pool_snapshot>? {
    let ages: [UInt64] = item.leaseAges.map { UInt64($0.milliseconds) }
    return unsafe sized(
      aloft_pool_snapshot(
        struct_size: 0, name: text(item.name),
        statistics: sized(aloft_pool_statistics(item.statistics)), loop: UInt32(item.loop),
        leases_count: UInt32(ages.count), lease_ages_ms: array(ages)))
  }

  private func worker(_ item: RuntimeSnapshot.Worker) -> UnsafePointer<aloft_worker_snapshot>? {
    unsafe sized(
      aloft_worker_snapshot(
        struct_size: 0, name: text(item.name), supervisor: text(item.supervisor),
        restarts: item.restarts))
  }

  /// A name may contain NUL, which would end the whole text.
  private func text(_ value: String?) -> UnsafePointer<CChar>? {
    guard let value else { return nil }
    let bytes: [CChar] = value.utf8.map {
      CChar(truncatingIfNeeded: $0 == 0 ? UInt8(ascii: "?") : $0)
    }
    return unsafe array(bytes + [0])
  }

  /// A copy of a struct, with its `struct_size` set.
  private func sized<Value: BitwiseCopyable>(_ value: Value) -> UnsafePointer<Value> {
    let copy: UnsafePointer<Value> = unsafe array([value])
    unsafe UnsafeMutableRawPointer(mutating: copy).storeBytes(
      of: MemoryLayout<Value>.size, as: Int.self)
    return unsafe copy
  }

  private func array<Value: BitwiseCopyable>(_ values: [Value]) -> UnsafePointer<Value> {
    let block = UnsafeMutablePointer<Value>.allocate(capacity: max(values.count, 1))
    unsafe block.initialize(from: values, count: values.count)
    unsafe blocks.append(UnsafeMutableRawPointer(block))
    return unsafe UnsafePointer(block)
  }
}
