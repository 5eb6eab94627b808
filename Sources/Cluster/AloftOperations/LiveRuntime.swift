import Aloft

/// A runtime's snapshot for the live page: the rows of its tables. IDs are texts, because
/// JavaScript's numbers lack their bits.
struct LiveRuntime {
  let snapshot: RuntimeSnapshot

  var json: JSONOutput {
    .object([
      ("loops", .list(snapshot.loops.map(row))),
      ("connections", .list(snapshot.connections.map(row))),
      ("mailboxes", .list(snapshot.mailboxes.map(row))),
      ("pools", .list(snapshot.pools.map(row))),
      ("workers", .list(snapshot.workers.map(row))),
    ])
  }

  private func row(of loop: RuntimeSnapshot.Loop) -> JSONOutput {
    let state: String = loop.isStalled ? "stalled" : loop.hasAnswered ? "running" : "no answer"
    let last: String? = loop.lastStall.map { stall in
      let owner: String? = stall.subject.map { " of \($0) \(stall.name ?? "\(stall.id ?? 0)")" }
      return "\(stall.duration.inSeconds) s in \(stall.call)\(owner ?? "")"
    }
    return .list([
      .text("\(loop.index)"), .text(state), whole(loop.statistics.open),
      whole(loop.waitingMessages + loop.inboxDepth), whole(loop.stalls), .text(last ?? ""),
    ])
  }

  private func row(of connection: RuntimeSnapshot.Connection) -> JSONOutput {
    .list([
      .text(connection.name ?? "\(connection.id)"), .text(connection.peer?.description ?? ""),
      whole(connection.queuedBytes), .text(connection.isPaused ? "paused" : "on"),
    ])
  }

  private func row(of mailbox: RuntimeSnapshot.Mailbox) -> JSONOutput {
    .list([
      .text(mailbox.name ?? "\(mailbox.id)"), whole(mailbox.depth),
      mailbox.statistics.map { JSONOutput.number($0.oldestAge.inSeconds) } ?? .text("unknown"),
    ])
  }

  private func row(of pool: RuntimeSnapshot.Pool) -> JSONOutput {
    .list([
      .text(pool.name), whole(pool.statistics.inUse), whole(pool.statistics.idle),
      whole(pool.statistics.waiting), .number(pool.leaseAges.first?.inSeconds ?? 0),
    ])
  }

  private func row(of worker: RuntimeSnapshot.Worker) -> JSONOutput {
    .list([.text(worker.name ?? "unnamed"), .text(worker.supervisor ?? ""), whole(worker.restarts)])
  }

  private func whole(_ value: some BinaryInteger) -> JSONOutput { .whole(Int64(clamping: value)) }
}
