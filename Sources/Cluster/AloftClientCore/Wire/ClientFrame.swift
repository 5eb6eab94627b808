import AloftEngine
import AloftMembership
import AloftSession

/// The kinds of messages between a client of sessions and a node. A message is a frame: its length
/// in four bytes, little-endian, its kind, and the kind's fields. The length counts the bytes
/// behind it.
package enum ClientFrameKind: UInt8 {
  // The greeting, in this order: the client's name and token, a proof of the node, one of the
  // client.
  case hello = 1
  case challenge
  case proof
  case welcome
  case refused

  // The client's requests. Each begins with a number, which its answer repeats, and most have a
  // time-out in milliseconds.
  case newID = 10
  case write
  case query
  case subscribe
  case unsubscribe
  case ping
  /// A write that was requested before, on another connection.
  case repeatedWrite
  /// A page of the principal's sessions.
  case list

  // The node's messages.
  case answer = 20
  case events
  case ended
  case pong
  case goodbye

  /// The first field of `hello`.
  package static let magic: UInt32 = 0x3143_4C41  // "ALC1"
}

/// The kinds of a client's queries, by number.
package enum ClientQuery: UInt8 {
  case read = 1
  case touch
  case events
  case readAtLeast
  case peek
  /// The last events of a session that has ended.
  case follow
  case describe
}

/// The ID within a client's write. Nodes take the session from the text before it, and earlier
/// releases ignore this one, so it can say what those don't know.
package enum ClientWriteMark {
  /// Its upper bits when the key is the caller's own.
  package static let callersKey: UInt64 = 1
  /// Its lowest four bytes are a `RequestAge`. They begin here in a request.
  private static let ageOffset: Int = 16

  /// Where a frame of that kind has them, counted from its kind; nil if it is no write.
  static func ageOffset(in kind: ClientFrameKind) -> Int? {
    // The kind, the number and the time limit come before the session's text.
    let offset: Int = 9 + SessionKeys.textLength + ageOffset
    return kind == .write ? offset : kind == .repeatedWrite ? offset + 8 : nil
  }

  /// 0 for any other frame.
  package static func age(in frame: UnsafeRawBufferPointer) -> UInt32 {
    guard let offset = unsafe frame.first.flatMap(ClientFrameKind.init).flatMap(ageOffset(in:)),
      offset + 4 <= frame.count
    else { return 0 }
    return UInt32(littleEndian: unsafe frame.loadUnaligned(fromByteOffset: offset, as: UInt32.self))
  }
}

/// Why a node refuses or closes a client's connection.
package enum ClientRefusal: UInt8, Error, Hashable, Sendable, CaseIterable {
  /// Bytes that aren't a valid message.
  case malformed = 1
  /// A token that this cluster didn't make, or one of another principal.
  case badToken
  case expired
  /// The node, or the principal, has its maximum number of connections.
  case tooMany
  /// Connecting or authenticating took too long.
  case timedOut
  /// The node accepts no requests at present; another node may.
  case notReady
  /// Plain text is allowed on loopback only.
  case plaintext
  case encryption
  /// The client doesn't read what is sent to it.
  case overrun
  /// Only for a creation over HTTP that has an idempotency key.
  case formatVersion

  /// A sentence for the operator of the client or the node.
  package var sentence: String {
    switch self {
    case .malformed: "the data doesn't follow the protocol of clients and nodes: check the address"
    case .badToken:
      "the cluster refuses the token: it was made with another key, or for another cluster"
    case .expired: "the token has expired, by the node's clock: make a new one"
    case .tooMany: "the node, or the principal, has its maximum number of connections"
    case .timedOut: "connecting or authenticating took too long"
    case .notReady: "the node is no member of a cluster, or is cut off from it or its database"
    case .plaintext:
      "plain text to another machine is not allowed: give the client the authorities' certificates"
    case .encryption: "no encrypted connection could be made: check that the certificates match"
    case .overrun: "the client doesn't read its answers"
    case .formatVersion: "a creation with a key needs format version 9: upgrade all nodes first"
    }
  }
}

extension ByteWriter {
  /// Begins a frame.
  package init(_ kind: ClientFrameKind, capacity: Int = 64) {
    self.init(capacity: capacity + 5)
    put(UInt32(0))
    put(kind.rawValue)
  }

  /// The complete frame.
  package mutating func finish() -> [UInt8] {
    set(UInt32(count - 4), at: 0)
    return take()
  }
}

/// Splits received bytes into frames. Memory is allocated for bytes that have arrived, never
/// because of a length, and each byte is copied a bounded number of times, however small the pieces
/// are.
package final class FrameParser {
  /// What a frame's receiver has decided.
  package enum Step {
    case taken
    /// Later: `goOn` reports it again, and everything that arrives is kept until then.
    case later
    /// No more frames are accepted.
    case over
  }

  /// Maximum number of bytes behind a length.
  package var lengthMax: Int
  /// Bytes that aren't processed yet, from `first` on.
  private var held: [UInt8] = []
  private var first = 0
  /// With fewer bytes there is no complete frame in `held`.
  private var wanted = 0
  package private(set) var isWaiting = false

  package init(lengthMax: Int) { self.lengthMax = lengthMax }

  /// Reports each complete frame, from its kind on. Returns false for a length that isn't possible.
  package func take(
    _ bytes: UnsafeRawBufferPointer, _ body: (UnsafeRawBufferPointer) -> Step
  ) -> Bool {
    if held.isEmpty, !isWaiting {
      guard let used = unsafe frames(bytes, body) else { return false }
      if used < bytes.count { unsafe held.append(contentsOf: bytes[used...]) }
      return true
    }
    unsafe held.append(contentsOf: bytes)
    if isWaiting { return true }
    return unsafe cut(body)
  }

  /// Reports the frame that had to wait, and those behind it.
  package func goOn(_ body: (UnsafeRawBufferPointer) -> Step) -> Bool {
    guard isWaiting else { return true }
    isWaiting = false
    wanted = 0
    return unsafe cut(body)
  }

  private func cut(_ body: (UnsafeRawBufferPointer) -> Step) -> Bool {
    guard held.count - first >= wanted else { return true }
    var whole: [UInt8] = []
    swap(&whole, &held)
    let used = unsafe whole.withUnsafeBytes {
      unsafe frames(UnsafeRawBufferPointer(rebasing: $0[first...]), body)
    }
    guard let used else { return false }
    first += used
    if first == whole.count {
      first = 0
      return true
    }
    // Processed bytes are removed when they are the greater part, so that many small frames which
    // are processed one at a time don't move the others each time.
    if first > whole.count / 2 {
      whole.removeFirst(first)
      first = 0
    }
    held = whole
    return true
  }

  /// Returns the number of processed bytes.
  private func frames(
    _ bytes: UnsafeRawBufferPointer, _ body: (UnsafeRawBufferPointer) -> Step
  ) -> Int? {
    var at = 0
    wanted = 4
    while bytes.count - at >= 4 {
      let length = unsafe Int(
        UInt32(littleEndian: bytes.loadUnaligned(fromByteOffset: at, as: UInt32.self)))
      guard (1...lengthMax).contains(length) else { return nil }
      guard bytes.count - at - 4 >= length else {
        wanted = 4 + length
        break
      }
      switch unsafe body(UnsafeRawBufferPointer(rebasing: bytes[at + 4..<at + 4 + length])) {
      case .taken: at += 4 + length
      case .over: return bytes.count
      case .later:
        isWaiting = true
        return at
      }
    }
    return at
  }
}
