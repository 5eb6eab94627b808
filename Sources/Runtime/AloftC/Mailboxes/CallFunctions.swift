// swift-format-ignore-file: AlwaysUseLowerCamelCase

import AloftEngine
import AloftQueue
import AloftRegistry
import AloftSystem
public import CAloft

// `aloft/call.h` is the manual of all of these.

/// The calls for which the application has asked for an `aloft_pending_call`.
private final class CancellableCalls: @unchecked Sendable {
  // @unchecked: guarded by the lock.
  static let shared = CancellableCalls()

  private let lock = Lock()
  private var calls: [UInt64: PendingCall] = [:]
  private var lastID: UInt64 = 0

  func insert(_ call: PendingCall) -> UInt64 {
    lock.withLock {
      lastID += 1
      calls[lastID] = call
      return lastID
    }
  }

  func remove(_ id: UInt64) -> PendingCall? {
    lock.withLock {
      let call: PendingCall? = calls.removeValue(forKey: id)
      // The memory of a burst goes back.
      if calls.isEmpty, calls.capacity > 1_024 { calls = [:] }
      return call
    }
  }
}

/// Whom a call goes to.
private enum Callee {
  case mailbox(aloft_mailbox)
  case name(DirectoryKey, Names)

  init(_ runtime: OpaquePointer?, _ key: aloft_key) throws(AloftError) {
    let names: Names = unsafe try RuntimeHandle.of(runtime).names
    self = .name(unsafe try names.read(key), names)
  }

  /// Takes over the reference unless it throws.
  func call(
    _ block: MessageBlock, _ priority: UInt32, _ timeout: UInt32, _ replied: aloft_replied?,
    _ context: UnsafeMutableRawPointer?, _ handle: UnsafeMutablePointer<aloft_pending_call>?
  ) throws(AloftError) {
    guard !Fork.isChild else { throw .forked }
    let rank: UInt8 = try readPriority(priority)
    let callback: Callback<aloft_replied> = unsafe try Callback(replied, context, "replied")
    let call = PendingCall(
      withinMilliseconds: timeout == 0
        ? PendingCall.defaultMilliseconds : timeout == .max ? .max : UInt64(timeout))
    let id: UInt64 = unsafe handle == nil ? 0 : CancellableCalls.shared.insert(call)
    unsafe handle?.pointee = aloft_pending_call(id: id)
    let done: (PendingCall.Outcome) -> Void = { outcome in
      if id != 0 { _ = CancellableCalls.shared.remove(id) }
      switch outcome {
      case .success(let reply):
        unsafe callback.function(Int32(ALOFT_OK), reply.pointer, callback.context)
        MessageBlock.release(reply)
      case .failure(let error):
        unsafe callback.function(Int32(Self.errorOfC(error).report()), nil, callback.context)
      }
    }
    do throws(AloftError) {
      switch self {
      case .mailbox(let mailbox):
        try CallRequest.start(
          call, block, to: MailboxID(rawValue: mailbox.id), priority: rank, done)
      case .name(let key, let names):
        try CallRequest.start(call, block, to: key, in: names, priority: rank, for: .function(done))
      }
    } catch {
      if id != 0 { _ = CancellableCalls.shared.remove(id) }
      throw Self.errorOfC(error)
    }
  }

  private static func errorOfC(_ error: any Error) -> AloftError {
    if error is CancellationError { return AloftError(ALOFT_ECANCELED, "the call was cancelled") }
    let known = AloftError(error)
    return known == .mailboxEnded ? AloftError(ALOFT_ECLOSED, known.message) : known
  }
}

/// Passes `body` a copy of a caller's bytes, whose reference it takes over unless it throws.
private func withCopy(
  _ data: UnsafeRawPointer?, _ length: Int, _ body: (MessageBlock) throws -> Void
) -> Int32 {
  completing {
    let block: MessageBlock = unsafe MessageMemory.newMessage(copying: try readBytes(data, length))
    do {
      try body(block)
    } catch {
      MessageBlock.release(block)
      throw error
    }
  }
}

// MARK: Calling

@c @implementation
public func aloft_mailbox_call(
  _ mailbox: aloft_mailbox, _ message: OpaquePointer!, _ priority: UInt32, _ timeout_ms: UInt32,
  _ replied: aloft_replied!, _ context: UnsafeMutableRawPointer!,
  _ call: UnsafeMutablePointer<aloft_pending_call>!
) -> Int32 {
  completing {
    unsafe try Callee.mailbox(mailbox).call(
      MessageBlock.of(message), priority, timeout_ms, replied, context, call)
  }
}

@c @implementation
public func aloft_mailbox_call_bytes(
  _ mailbox: aloft_mailbox, _ data: UnsafeRawPointer!, _ length: Int, _ priority: UInt32,
  _ timeout_ms: UInt32, _ replied: aloft_replied!, _ context: UnsafeMutableRawPointer!,
  _ call: UnsafeMutablePointer<aloft_pending_call>!
) -> Int32 {
  unsafe withCopy(data, length) {
    unsafe try Callee.mailbox(mailbox).call($0, priority, timeout_ms, replied, context, call)
  }
}

@c @implementation
public func aloft_registry_call(
  _ runtime: OpaquePointer!, _ key: aloft_key, _ message: OpaquePointer!, _ priority: UInt32,
  _ timeout_ms: UInt32, _ replied: aloft_replied!, _ context: UnsafeMutableRawPointer!,
  _ call: UnsafeMutablePointer<aloft_pending_call>!
) -> Int32 {
  completing {
    unsafe try Callee(runtime, key).call(
      MessageBlock.of(message), priority, timeout_ms, replied, context, call)
  }
}

@c @implementation
public func aloft_registry_call_bytes(
  _ runtime: OpaquePointer!, _ key: aloft_key, _ data: UnsafeRawPointer!, _ length: Int,
  _ priority: UInt32, _ timeout_ms: UInt32, _ replied: aloft_replied!,
  _ context: UnsafeMutableRawPointer!, _ call: UnsafeMutablePointer<aloft_pending_call>!
) -> Int32 {
  unsafe withCopy(data, length) {
    unsafe try Callee(runtime, key).call($0, priority, timeout_ms, replied, context, call)
  }
}

@c @implementation
public func aloft_pending_call_cancel(_ call: aloft_pending_call) -> Int32 {
  returning {
    guard !Fork.isChild else { throw AloftError.forked }
    // That it is over is a matter of course: no message is made.
    return CancellableCalls.shared.remove(call.id)?.cancel() == true ? ALOFT_OK : ALOFT_ENOENT
  }
}

// MARK: Answering

private func ticket(of request: OpaquePointer?) throws(AloftError) -> CallTicket {
  guard let block = unsafe MessageBlock(request) else { throw .null("request") }
  guard let ticket = block.ticket else {
    throw AloftError(ALOFT_ENOENT, "the message was only sent: nobody waits for a reply")
  }
  return ticket
}

extension AloftError {
  fileprivate static let callOver = AloftError(
    ALOFT_ENOENT, "the call is over: it was answered or cancelled, or has timed out")
}

@c @implementation
public func aloft_message_reply(_ request: OpaquePointer!, _ reply: OpaquePointer!) -> Int32 {
  completing {
    guard let block = unsafe MessageBlock(reply) else { throw AloftError.null("reply") }
    guard unsafe try ticket(of: request).reply(block) else { throw AloftError.callOver }
  }
}

@c @implementation
public func aloft_message_reply_bytes(
  _ request: OpaquePointer!, _ data: UnsafeRawPointer!, _ length: Int
) -> Int32 {
  unsafe withCopy(data, length) {
    guard unsafe try ticket(of: request).reply($0) else { throw AloftError.callOver }
  }
}

@c @implementation
public func aloft_message_refuse(_ request: OpaquePointer!, _ error: Int32) -> Int32 {
  completing {
    guard error < 0 else {
      throw AloftError(ALOFT_EINVAL, "error must be a negative code, not \(error)")
    }
    let refusal = AloftError(Int(error), "the receiver has refused the call with \(error)")
    guard unsafe try ticket(of: request).refuse(refusal) else { throw AloftError.callOver }
  }
}

@c @implementation
public func aloft_message_is_awaited(_ request: OpaquePointer!) -> Int32 {
  unsafe MessageBlock(request)?.ticket?.isAwaited == true ? 1 : 0
}
