package import AloftMembership
package import AloftSystem
import AloftTLSSession
import COpenSSL

/// The identity of a node, and the limits of its links.
@safe
package struct LinkOptions: Sendable {
  /// 0 before the node has a number.
  package var id = NodeID(rawValue: 0)
  package var incarnation = Incarnation(rawValue: 0)
  package var epoch = Epoch(rawValue: 0)
  /// 1 to 63 bytes of UTF-8, unique in the cluster.
  package var name: String
  /// 1 to 63 bytes of UTF-8.
  package var cluster: String
  /// At least 16 bytes each. All are accepted, the first one is used for proofs. To change a key,
  /// add the new one at the end on all nodes, then put it first on all nodes, then remove the old
  /// one.
  @Secret package var keys: [[UInt8]]

  /// Payload bytes of a record: a larger message travels in fragments of this size.
  package var frameMax = 64 << 10
  /// Bytes of a message, checked before memory is taken for it.
  package var messageMax = 64 << 20
  /// Maximum number of bytes that large messages under way from one peer may need.
  package var reassemblyMax = 256 << 20
  /// Maximum number of bytes on a stream that the receiver has not consumed.
  package var creditBytes = 1 << 20
  /// Maximum number of bytes of fragments on their way to a peer, on all streams: a small message
  /// may have to wait for these.
  package var fragmentBytesMax = 256 << 10
  /// Bytes of an acknowledged stream that are kept until the peer has them.
  package var unacknowledgedMax = 4 << 20
  /// The stream of the program's own calls, after which the loop polls for the peer's answer.
  package var answersStream: UInt16?
  /// The streams of the program's messages. Their acknowledged twins are the program's, too. No
  /// range crosses a multiple of 256.
  package var messageStreams: [ClosedRange<UInt16>] = []
  /// The stream of receipts for the program's records (`LinkAccount`). Its calls wait for room.
  package var receiptsStream: UInt16?
  /// The maximum number of bytes of answers that may wait for credit on that stream: a handler
  /// can't keep its answer, and the caller would wait in vain. It is more than a link of 1 Gbit/s
  /// carries in a call's default time limit.
  package var answersWaitingMax = 1 << 30
  /// Bytes of messages for mailboxes that wait on a stream for credit.
  package var postsWaitingMax = 4 << 20
  /// Milliseconds.
  package var heartbeatInterval: UInt32 = 50
  package var handshakeTimeout: UInt32 = 2_000
  /// Milliseconds for establishing a connection. The system repeats its first packet only after a
  /// second.
  package var connectTimeout: UInt32 = 5_000
  /// A link on which nothing arrived for this number of its heartbeats is closed, and dialled
  /// again: on the old one, the system repeats its packets at longer and longer intervals. 0:
  /// never.
  package var silentHeartbeatsMax: UInt32 = 0
  /// Milliseconds after which a link is replaced whose data doesn't arrive, while its heartbeats
  /// do. It needs `receiptsStream`. 0: never, and heartbeats report nothing.
  package var stallTimeout: UInt32 = 0
  /// False only as a seeded fault; see `LinkWatchdog`.
  package var provesReplacements: Bool = true
  /// The pause before a node is dialled again: the first one, and the maximum.
  package var backoffMin: UInt32 = 20
  package var backoffMax: UInt32 = 2_000
  /// Nodes with a link, or with messages that are kept from one.
  package var peersMax = 512
  /// Handshakes of accepted connections at a time.
  package var handshakesMax = 64
  /// Calls that wait for their answers.
  package var callsMax = 65_536
  /// The first number of messages and calls, the same on both sides. Tests begin shortly before a
  /// counter overflows.
  package var firstNumber: UInt64 = 1
  /// Whether links to other machines may be in plain text.
  package var plaintextOffLoopback = false
  package var tls: TLSOptions?
  /// Fills memory with cryptographically secure random bytes. Tests may replace it.
  package var random: @Sendable (UnsafeMutableRawBufferPointer) -> Void = { memory in
    OpenSSLStart.once
    let status = unsafe RAND_bytes(
      memory.baseAddress?.assumingMemoryBound(to: UInt8.self), Int32(memory.count))
    precondition(status == 1, "the system has no randomness")
  }

  package init(name: String, cluster: String, keys: [[UInt8]]) {
    self.name = name
    self.cluster = cluster
    self.keys = keys
  }

  func isOfProgram(_ stream: UInt16) -> Bool {
    stream == answersStream || messageStreams.contains { $0 ~= stream & ~LinkStream.acknowledged }
  }

  func check() throws(LinkError) {
    guard (1...63).contains(name.utf8.count), (1...63).contains(cluster.utf8.count) else {
      throw LinkError("names of nodes and clusters must have 1 to 63 bytes: \(name), \(cluster)")
    }
    try ClusterKeys.check(keys)
    guard (1 << 10...1 << 24).contains(frameMax) else {
      throw LinkError("frameMax must be between 1 KiB and 16 MiB, not \(frameMax)")
    }
    // A receiver reports credit by the quarter, so three quarters must hold the largest record.
    guard creditBytes >= 4 * (frameMax + 32) / 3 + 4, creditBytes <= 1 << 30 else {
      throw LinkError("creditBytes must be between 4/3 of frameMax and 1 GiB, not \(creditBytes)")
    }
    guard messageMax >= frameMax, messageMax <= reassemblyMax, messageMax < 1 << 31 else {
      throw LinkError("messageMax must be between frameMax and reassemblyMax, not \(messageMax)")
    }
    guard heartbeatInterval > 0, handshakeTimeout > 0, backoffMin > 0, backoffMin <= backoffMax
    else { throw LinkError("intervals, time-outs and back-off must be at least 1 ms") }
    guard (1...1 << 20).contains(callsMax), peersMax > 0, handshakesMax > 0 else {
      throw LinkError("callsMax must be between 1 and 2^20, peersMax and handshakesMax at least 1")
    }
  }
}

/// Certificates and a key as PEM texts. Users know them as `NodeOptions.TLS`.
package struct TLSOptions: Sendable {
  package var certificate: [UInt8]
  @Secret package var privateKey: [UInt8]
  package var authorities: [UInt8]

  package init(certificate: [UInt8], privateKey: [UInt8], authorities: [UInt8]) {
    (self.certificate, self.authorities) = (certificate, authorities)
    self.privateKey = privateKey
  }
}

/// Counts of a table's links since it was made.
package struct LinkStatistics: Hashable, Sendable {
  package var linksUp: UInt64 = 0
  package var linksDown: UInt64 = 0
  package var dialled: UInt64 = 0
  package var accepted: UInt64 = 0
  package var messagesSent: UInt64 = 0
  package var messagesReceived: UInt64 = 0
  package var bytesSent: UInt64 = 0
  package var bytesReceived: UInt64 = 0
  package var wouldBlocks: UInt64 = 0
  /// Messages sent at most once that never arrived: missing numbers after a reconnection.
  package var lost: UInt64 = 0
  /// Messages that arrived twice; the second one was dropped.
  package var duplicates: UInt64 = 0
  /// Messages sent again after a reconnection.
  package var resent: UInt64 = 0
  /// Messages that had been accepted and were dropped when their link ended.
  package var dropped: UInt64 = 0
  package var callsStarted: UInt64 = 0
  package var callsAnswered: UInt64 = 0
  package var callsTimedOut: UInt64 = 0
  /// Answers that arrived after their time-out.
  package var answersLate: UInt64 = 0
  package var heartbeatsSent: UInt64 = 0
  package var heartbeatsReceived: UInt64 = 0
  package var faults: UInt64 = 0
  package var refused: [LinkRefusal: UInt64] = [:]

  package init() {}
}
