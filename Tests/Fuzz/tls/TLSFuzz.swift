import COpenSSL

// What the fuzzer calls, compiled by script/fuzz with the sources of AloftTLSSession into one
// module. The input says what a stranger between a client and a server of ours does with their
// bytes: passes them on in pieces, changes, drops and inserts some, before, during and after the
// handshake.

/// 0: it goes on. Traps, what AddressSanitizer sees, and plain text that the other end didn't
/// write, or that ends where it didn't end, are the findings.
@_cdecl("LLVMFuzzerTestOneInput")
public func fuzzOne(_ start: UnsafePointer<UInt8>, _ count: Int) -> Int32 {
  var input = Array(UnsafeBufferPointer(start: start, count: count))[...]
  guard let first = input.popFirst() else { return 0 }
  let stranger = Stranger(first & 1 == 0 ? Contexts.newest : Contexts.older)
  while let order = input.popFirst() { stranger.follow(order, &input) }
  return 0
}

/// A certificate of script/fuzz, with TLS 1.3 and 1.2.
private enum Contexts {
  nonisolated(unsafe) static let newest = make(TLS1_3_VERSION)
  nonisolated(unsafe) static let older = make(TLS1_2_VERSION)

  private static func make(_ version: Int32) -> OpaquePointer {
    OpenSSLStart.once
    guard let context = SSL_CTX_new(TLS_method()),
      SSL_CTX_use_certificate_file(context, "tls.pem", SSL_FILETYPE_PEM) == 1,
      SSL_CTX_use_PrivateKey_file(context, "tls.key", SSL_FILETYPE_PEM) == 1,
      SSL_CTX_ctrl(context, SSL_CTRL_SET_MAX_PROTO_VERSION, Int(version), nil) == 1
    else { fatalError("script/fuzz makes tls.pem and tls.key") }
    aloft__ssl_modes(context)
    aloft__ssl_options(context)
    return context
  }
}

private final class Owner {}

/// One end of the connection, and what it has said and heard.
private final class End {
  let session: TLSSession
  private let output = SecureOutput()
  /// On its way to the other end.
  var wire: [UInt8] = []
  /// Bytes of plain text, each of which is the lowest byte of its own number.
  var (sent, heard) = (0, 0)
  var (isReady, isOver, hasFinished, hasEnded) = (false, false, false, false)
  private var room = [UInt8](repeating: 0, count: 300)

  init(_ context: OpaquePointer, isServer: Bool) {
    let made = TLSSession(
      context, of: Owner(), with: isServer ? .client : .node, isServer: isServer, recordsPerKey: 2,
      output)
    guard let made else { fatalError("no memory") }
    session = made
  }

  /// The memory of the bytes ends with the call, as that of a loop does.
  func receive(_ bytes: ArraySlice<UInt8>) {
    guard !isOver else { return }
    let memory = UnsafeMutableRawBufferPointer.allocate(byteCount: bytes.count, alignment: 1)
    defer { memory.deallocate() }
    memory.copyBytes(from: bytes)
    session.receive(UnsafeRawBufferPointer(memory))
    if !isReady { shakeHands() }
    while isReady, !isOver, read() {}
  }

  func shakeHands() {
    switch session.shakeHands() {
    case .needsMore: break
    case .done: isReady = true
    case .ended, .failed: isOver = true
    }
    say()
  }

  /// False when there is no more.
  private func read() -> Bool {
    let (count, then) = room.withUnsafeMutableBytes { session.read(into: $0) }
    for byte in room[..<count] {
      precondition(byte == UInt8(truncatingIfNeeded: heard), "it was never said")
      heard += 1
    }
    say()
    switch then {
    case .done: return true
    case .needsMore: return false
    case .ended: hasEnded = true
    case .failed: isOver = true
    }
    return false
  }

  func write(_ count: Int) {
    guard isReady, !isOver, !hasFinished else { return }
    let bytes = (sent..<sent + count).map { UInt8(truncatingIfNeeded: $0) }
    if bytes.withUnsafeBytes({ session.write($0) }) { sent += count } else { isOver = true }
    say()
  }

  func finish() {
    guard isReady, !isOver else { return }
    session.finishWriting()
    hasFinished = true
    say()
  }

  private func say() {
    wire += output.take()
    output.trim()
    precondition(!isOver || session.problem != nil, "it failed without a reason")
  }
}

private final class Stranger {
  private let ends: [End]
  private var isHonest = true

  init(_ context: OpaquePointer) {
    ends = [End(context, isServer: false), End(context, isServer: true)]
    ends[0].shakeHands()
  }

  /// An order is a byte: what to do, with whose bytes, and how many.
  func follow(_ order: UInt8, _ input: inout ArraySlice<UInt8>) {
    let (from, to) = order & 8 == 0 ? (ends[0], ends[1]) : (ends[1], ends[0])
    let count = Int(order >> 4)
    switch order & 7 {
    case 0: pass(from, to, 1 + count * count * 4)
    case 1: settle()
    case 2:
      let place = Int(input.popFirst() ?? 0) + count << 8
      guard place < from.wire.count else { return }
      from.wire[place] ^= 1 << UInt8(count & 7)
      isHonest = false
    case 3:
      from.wire.insert(contentsOf: input.prefix(count + 1), at: 0)
      input = input.dropFirst(count + 1)
      isHonest = false
    case 4:
      from.wire.removeFirst(min(from.wire.count, count + 1))
      isHonest = false
    case 5: from.write(count * count * count * 8)
    case 6: from.finish()
    default:
      guard !to.isOver, !to.hasEnded else { return }
      to.session.socketEnded()
      to.isOver = true
    }
    check()
  }

  private func pass(_ from: End, _ to: End, _ count: Int) {
    let piece = from.wire.prefix(count)
    from.wire.removeFirst(piece.count)
    to.receive(piece)
  }

  /// Passes on everything until nobody says more.
  private func settle() {
    while !ends[0].wire.isEmpty || !ends[1].wire.isEmpty {
      pass(ends[0], ends[1], .max)
      pass(ends[1], ends[0], .max)
    }
    guard isHonest, !ends[0].isOver, !ends[1].isOver else { return }
    precondition(ends[0].isReady && ends[1].isReady, "the handshake isn't over")
    for (from, to) in [(ends[0], ends[1]), (ends[1], ends[0])] {
      precondition(to.heard == from.sent && to.hasEnded == from.hasFinished, "something is missing")
    }
  }

  private func check() {
    for (from, to) in [(ends[0], ends[1]), (ends[1], ends[0])] {
      precondition(to.heard <= from.sent, "it was never said")
      precondition(!to.hasEnded || from.hasFinished && to.heard == from.sent, "it had no end")
    }
  }
}
