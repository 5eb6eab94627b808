/// Both sides prove that they have the cluster's key, without sending it.
///
/// 1. The dialler sends its hello, with a nonce, and the acceptor answers with its own.
/// 2. The dialler sends HMAC-SHA-256 with the key over: its role, both hellos as received (so both
///    nonces, names, numbers, incarnations, roles, the version and the cluster's name), the value
///    that binds the proof to the encrypted connection, if it is one, and its memory of the peer.
/// 3. The acceptor checks that, and sends the same with its own role.
///
/// So a proof is valid for one pair of nonces: a recorded one is useless with any other. It
/// contains the role of its sender, so it can't be sent back. The acceptor proves nothing to a peer
/// that hasn't proved the key first. Before a proof is accepted, only 256 and then 56 bytes have
/// been read.
///
/// Pure: bytes in, bytes out, no clock and no socket. Modelled on the mutual challenge and response
/// of ISO/IEC 9798-4, mechanism 4 (three passes).
package struct Handshake {
  /// What a side remembers about the other.
  package struct Memory: Equatable {
    /// The last link with it whose end this side has seen.
    var lastLink: UInt64
    /// The link since which it has counted the messages of each stream; 0 for none.
    var countedSince: UInt64

    package init(lastLink: UInt64 = 0, countedSince: UInt64 = 0) {
      self.lastLink = lastLink
      self.countedSince = countedSince
    }

    var encoded: [UInt8] {
      var out: [UInt8] = []
      unsafe withUnsafeBytes(of: lastLink.littleEndian) { unsafe out.append(contentsOf: $0) }
      unsafe withUnsafeBytes(of: countedSince.littleEndian) { unsafe out.append(contentsOf: $0) }
      return out
    }
  }

  package enum Event: Equatable {
    case needsMore
    /// For the dialler: the peer has sent its hello. Call `prove`, or give up.
    case greeted
    /// For the acceptor: the peer has proved the key. Call `accept` or `refuse`.
    case proved
    /// For the dialler: the acceptor has proved the key, and accepted the link.
    case accepted
    /// The handshake has failed. `output` still has to be sent.
    case refused(LinkRefusal)
    /// The peer has refused the link; the refusal is not authenticated.
    case turnedAway(LinkRefusal)
  }

  private enum Phase { case hello, greeted, proof, proved, over }

  package static let proofBytes = 56

  private(set) var own: Hello
  private let keys: ClusterKeys
  /// A value that is unique to the encrypted connection. Zeros in plain text.
  private let binding: [UInt8]
  private var phase = Phase.hello
  private var gathered: [UInt8] = []
  package private(set) var peer: Hello?
  package private(set) var peerMemory = Memory()
  /// Bytes to be sent; must be emptied then.
  package var output: [UInt8] = []

  package init(_ own: Hello, keys: ClusterKeys, binding: [UInt8] = [UInt8](repeating: 0, count: 32))
  {
    self.own = own
    self.keys = keys
    self.binding = binding
    gathered.reserveCapacity(Hello.bytes)
    if own.role == .dialler { output = own.encoded }
  }

  /// The number of the link that results from this.
  package var linkNumber: UInt64 { (own.role == .acceptor ? own : peer ?? own).linkNumber }

  var isOver: Bool { phase == .over }

  /// Reads the bytes that it needs, and no more.
  package mutating func received(_ bytes: inout UnsafeRawBufferPointer) -> Event {
    let wanted: Int
    switch phase {
    case .hello: wanted = Hello.bytes
    case .proof: wanted = Self.proofBytes
    case .greeted, .proved, .over: return .needsMore
    }
    let part = min(bytes.count, wanted - gathered.count)
    unsafe gathered.append(contentsOf: bytes.prefix(part))
    unsafe bytes = UnsafeRawBufferPointer(rebasing: bytes.dropFirst(part))
    guard gathered.count == wanted else { return .needsMore }
    defer { gathered.removeAll(keepingCapacity: true) }
    return phase == .hello ? hello(gathered) : proof(gathered)
  }

  private mutating func hello(_ bytes: [UInt8]) -> Event {
    let peer: Hello
    do {
      peer = try Hello(decoding: bytes)
    } catch {
      guard case .version = error else { return end(.notALink) }
      // The peer will see our version in our own hello.
      if own.role == .acceptor { output = own.encoded }
      return refuse(.version)
    }
    if own.role == .acceptor {
      own.channel = peer.channel
      output = own.encoded
    }
    // The node's own hello was sent back to it.
    if peer.nonce == own.nonce { return refuse(.reflected) }
    guard peer.role == own.role.other, peer.channel == own.channel else {
      return refuse(.reflected)
    }
    guard peer.cluster == own.cluster else { return refuse(.clusterName) }
    if peer.life == own.life { return refuse(.itself) }
    if peer.name == own.name { return refuse(.sameName) }
    self.peer = peer
    phase = own.role == .dialler ? .greeted : .proof
    return own.role == .dialler ? .greeted : .needsMore
  }

  private mutating func proof(_ bytes: [UInt8]) -> Event {
    if bytes[0] != 0 {
      guard let reason = LinkRefusal(rawValue: bytes[0]) else { return end(.notALink) }
      phase = .over
      return .turnedAway(reason)
    }
    func word(_ at: Int) -> UInt64 {
      unsafe bytes.withUnsafeBytes {
        unsafe UInt64(littleEndian: $0.loadUnaligned(fromByteOffset: at, as: UInt64.self))
      }
    }
    let memory = Memory(lastLink: word(8), countedSince: word(16))
    let text = text(own.role.other, memory)
    let isRight = unsafe bytes.withUnsafeBytes {
      unsafe keys.accept(UnsafeRawBufferPointer(rebasing: $0[24...]), of: text)
    }
    guard isRight, bytes[1..<8].allSatisfy({ $0 == 0 }) else { return refuse(.notAuthentic) }
    peerMemory = memory
    if own.role == .dialler {
      phase = .over
      return .accepted
    }
    phase = .proved
    return .proved
  }

  /// For the dialler, after `greeted`: continues.
  package mutating func prove(_ memory: Memory) {
    precondition(phase == .greeted, "prove in phase \(phase)")
    output = proof(memory)
    phase = .proof
  }

  /// For the acceptor, after `proved`: accepts the link.
  package mutating func accept(_ memory: Memory) {
    precondition(phase == .proved, "accept in phase \(phase)")
    output = proof(memory)
    phase = .over
  }

  /// Ends the handshake, and sends the reason to the peer.
  @discardableResult
  mutating func refuse(_ reason: LinkRefusal) -> Event {
    // An acceptor that hasn't received a hello can't send a reason.
    output += [reason.rawValue] + [UInt8](repeating: 0, count: Self.proofBytes - 1)
    phase = .over
    return .refused(reason)
  }

  private mutating func end(_ reason: LinkRefusal) -> Event {
    phase = .over
    return .refused(reason)
  }

  private func proof(_ memory: Memory) -> [UInt8] {
    [UInt8](repeating: 0, count: 8) + memory.encoded + keys.prove(text(own.role, memory))
  }

  /// The authenticated text. Every part has a fixed length, so two different inputs never give the
  /// same text.
  private func text(_ role: Hello.Role, _ memory: Memory) -> [UInt8] {
    guard let peer else { preconditionFailure("a proof before the hellos") }
    let dialler = own.role == .dialler ? own : peer
    let acceptor = own.role == .dialler ? peer : own
    var text = Array("aloft link proof".utf8)
    text.append(role.rawValue)
    text += dialler.encoded
    text += acceptor.encoded
    text += binding
    text += memory.encoded
    return text
  }
}
