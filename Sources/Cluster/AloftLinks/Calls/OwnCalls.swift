import AloftEngine
import AloftMembership

/// A node's calls to itself. They have the table's deadlines and accounts, like those on a link,
/// and jobs of the loop carry them in both directions.
@safe
struct OwnCalls: Sendable {
  /// Stands for the peer and the link of such a call.
  static var number: UInt32 { .max }

  let table: LinkTable

  @inline(never)
  func start(
    to id: NodeID, stream: UInt16, kind: UInt8, _ bytes: UnsafeRawBufferPointer, timeout: UInt32,
    _ owner: consuming CallOwner
  ) -> CallStart {
    guard id == table.id, id.rawValue != 0, stream == table.options.answersStream, !table.isStopped,
      table.loop.isRunning
    else { return .noLink }
    guard bytes.count <= table.options.messageMax else { return .tooLarge }
    let due: UInt64 = table.loop.turnTime / 1_000_000 + UInt64(timeout) + 1
    let started: CallID? = unsafe table.calls.pointee.insert(
      peer: Self.number, link: Self.number, stream: stream, due: due, owner)
    guard let started else { return .tooMany }
    if unsafe due < table.calls.pointee.armed { table.armCallTimer(at: due) }
    let call: IncomingCall = incoming(started, kind: kind, timeout: timeout)
    let copy: [UInt8] = unsafe Array(bytes)
    table.loop.executeUnrefused { deliver(call, copy) }
    return .started(started)
  }

  private func incoming(_ id: CallID, kind: UInt8, timeout: UInt32) -> IncomingCall {
    IncomingCall(
      peer: Self.number, link: Self.number, number: id.rawValue,
      stream: table.options.answersStream ?? 0, kind: kind, timeout: timeout)
  }

  private func deliver(_ call: IncomingCall, _ message: [UInt8]) {
    guard unsafe table.calls.pointee.find(CallID(rawValue: call.number)) != nil else { return }
    unsafe table.calls.pointee.open.enter(call, nowMs: table.loop.turnTime / 1_000_000)
    unsafe message.withUnsafeBytes { unsafe table.client.calledItself(call, message: $0) }
  }

  /// - Parameter code: that of a refusal; nil for a reply.
  @inline(never)
  func answer(_ call: IncomingCall, code: UInt8?, _ bytes: UnsafeRawBufferPointer) -> LinkSendResult
  {
    guard call.peer == Self.number, call.link == Self.number else { return .noLink }
    guard bytes.count <= table.options.messageMax else {
      table.reportDroppedReply(.tooLarge, byteCount: bytes.count)
      return .tooLarge
    }
    let wasOpen: Bool = unsafe table.calls.pointee.open.remove(call)
    guard wasOpen else { return .accepted }
    let copy: [UInt8] = unsafe Array(bytes)
    table.loop.executeUnrefused {
      guard let slot = unsafe table.calls.pointee.find(CallID(rawValue: call.number)) else {
        return
      }
      let owner: CallOwner = unsafe table.calls.pointee.remove(slot)
      unsafe copy.withUnsafeBytes { bytes in
        unsafe table.complete(owner, code.map { unsafe .failed(code: $0, bytes) } ?? .reply(bytes))
      }
    }
    return .accepted
  }

  /// The caller no longer waits.
  func cancel(_ id: CallID) {
    let call: IncomingCall = incoming(id, kind: 0, timeout: 0)
    table.loop.executeUnrefused {
      let wasOpen: Bool = unsafe table.calls.pointee.open.remove(call)
      if wasOpen, !table.isStopped { table.reportCancelled([call]) }
    }
  }
}
