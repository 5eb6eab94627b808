package import AloftEngine

/// The result of a send.
package enum LinkSendResult: Hashable, Sendable {
  /// Accepted completely; it is sent when this turn ends at the latest.
  case accepted
  /// Not accepted: the stream has no credit, or the connection is full. `writable` follows.
  case wouldBlock
  /// Not accepted: there is no link to that node.
  case noLink
  /// Not accepted: it is longer than either side's `messageMax`.
  case tooLarge
}

/// Numbers of streams. Messages of one stream stay in order; each stream has its own credit in each
/// direction.
@usableFromInline
package enum LinkStream {
  /// Streams from here on are acknowledged: a message on them is kept until the peer has it, sent
  /// again after a reconnection, and delivered once. Others are at most once.
  @inlinable package static var acknowledged: UInt16 { 0x8000 }

  @inlinable
  package static func isAcknowledged(_ stream: UInt16) -> Bool { stream & acknowledged != 0 }
}

/// Why a link has ended.
package enum LinkEnd: Hashable, Sendable, CustomStringConvertible {
  /// The socket was closed without a goodbye.
  case socket(CloseReason)
  /// `close` was called here, with this code.
  case local(UInt8)
  /// The peer closed it, with this code.
  case peer(UInt8)
  /// Invalid bytes arrived.
  case fault(WireFault)
  /// The encryption failed.
  case encryption(String)
  /// The peer has begun another link, so it must have seen this one end.
  case replaced
  /// A later incarnation of the same node has connected.
  case superseded
  /// Nothing arrived for `silentHeartbeatsMax` heartbeats.
  case silent
  /// No data arrived for `stallTimeout`, although the peer had sent some.
  case stalled
  /// The table was stopped.
  case stopped

  package var description: String {
    switch self {
    case .socket(let reason): "the socket closed: \(reason)"
    case .silent: "the peer was silent for too long"
    case .stalled: "heartbeats arrived, but no data"
    case .local(let code): "closed here, code \(code)"
    case .peer(let code): "the peer closed, code \(code)"
    case .fault(let fault): "protocol error: \(fault)"
    case .encryption(let message): "encryption failed: \(message)"
    case .replaced: "the peer started another link"
    case .superseded: "a later incarnation of the node has joined"
    case .stopped: "the links were stopped"
    }
  }
}

/// A call whose answer is awaited, as a value.
package struct CallID: Hashable, Sendable {
  package let rawValue: UInt64
}

/// The result of a call.
@safe
public enum CallOutcome {
  /// Valid until the closure returns.
  case reply(UnsafeRawBufferPointer)
  /// The peer refused it.
  case failed(code: UInt8, UnsafeRawBufferPointer)
  /// There was no answer in time. It may have been carried out, or may still be.
  case timedOut
  /// The link ended meanwhile. It may have been carried out.
  case linkDown
}

/// Handles all calls that arrive on a stream, and makes many, each of which it identifies by a
/// word.
///
/// A class to inherit from, and therefore public with the types of its methods, for the same reason
/// as `ConnectionHandler`: it is called for each call of a peer, and reference counting would cost
/// a third.
@safe
open class CallTaker {
  let stream: UInt16

  public init(stream: UInt16) { self.stream = stream }

  /// A call of the node with this number; answer it with the table's `reply` or `fail`, now or
  /// later.
  open func called(_ call: IncomingCall, from: UInt8, _ bytes: UnsafeRawBufferPointer) {}
  /// The result of a call, once.
  open func ended(_ word: UInt32, _ outcome: CallOutcome) {}
}

/// Whether a call was sent. Otherwise its closure is not called.
package enum CallStart: Hashable, Sendable {
  case started(CallID)
  case wouldBlock
  case noLink
  case tooLarge
  /// The maximum number of calls, `callsMax`, is under way.
  case tooMany
}

/// A peer's call, to be answered once.
public struct IncomingCall: Hashable, Sendable {
  /// The numbers of the peer and the link, so that an answer never reaches another caller.
  package let peer: UInt32
  package let link: UInt32
  package let number: UInt64
  package let stream: UInt16
  package let kind: UInt8
  /// Milliseconds for which the caller waits for the answer, as of the call's arrival.
  package let timeout: UInt32

  package init(
    peer: UInt32, link: UInt32, number: UInt64, stream: UInt16, kind: UInt8, timeout: UInt32
  ) {
    (self.peer, self.link, self.number) = (peer, link, number)
    (self.stream, self.kind, self.timeout) = (stream, kind, timeout)
  }
}

/// Receives the events of links. Called on the table's loop, and must not block. The events of a
/// peer come in this order: `linkUp`, any others, `linkDown`.
package protocol LinkClient: AnyObject {
  func linkUp(_ peer: LinkPeer)
  func linkDown(_ peer: LinkPeer, reason: LinkEnd)
  /// A message; the bytes are valid until the call returns.
  func received(
    _ peer: LinkPeer, stream: UInt16, kind: UInt8, message: UnsafeRawBufferPointer)
  /// Whether it takes messages of an acknowledged stream now. If not, they wait without an
  /// acknowledgement until the table's `offerWithheld`.
  func takesMessages(of peer: LinkPeer, stream: UInt16) -> Bool
  /// Messages for mailboxes, in order; they must be read during the call.
  func posted(_ peer: LinkPeer, stream: UInt16, _ posts: inout PostReader)
  /// A call, to be answered with `reply` or `fail`, now or later.
  func called(_ peer: LinkPeer, _ call: IncomingCall, message: UnsafeRawBufferPointer)
  /// The caller no longer waits for the answer. On `answersStream` this comes once for each call
  /// that ends unanswered, also at its deadline and at the end of its link.
  func cancelled(_ peer: LinkPeer, _ call: IncomingCall)
  /// As `called` and `cancelled`, for a call on `answersStream` to the table's own number.
  func calledItself(_ call: IncomingCall, message: UnsafeRawBufferPointer)
  func cancelledItself(_ call: IncomingCall)
  /// There is room again on a stream on which a send returned `wouldBlock`.
  func writable(_ peer: LinkPeer, stream: UInt16)
  /// The peer is alive: a heartbeat, or the first bytes in a while. Nanoseconds of the loop's
  /// clock.
  func heard(_ peer: LinkPeer, at: UInt64)
  /// The link of a peer that was impaired has carried a probe.
  func recovered(_ peer: LinkPeer)
  /// The peer has sent a new identity or epoch.
  func identified(_ peer: LinkPeer)
  /// Messages of an acknowledged stream that were never acknowledged and won't be sent again,
  /// because the peer's process is over, or this one.
  func undelivered(_ peer: LinkPeer, stream: UInt16, messages: Int)
  /// A link wasn't established, or was refused. Called once for each address and reason; all are
  /// counted.
  func refused(_ address: SocketAddress?, _ reason: LinkRefusal)
  /// The same, with details, for example what is wrong with a certificate.
  func refused(_ address: SocketAddress?, _ reason: LinkRefusal, why: String?)
}

extension LinkClient {
  package func calledItself(_ call: IncomingCall, message: UnsafeRawBufferPointer) {}
  package func cancelledItself(_ call: IncomingCall) {}
  package func takesMessages(of peer: LinkPeer, stream: UInt16) -> Bool { true }
  package func posted(_ peer: LinkPeer, stream: UInt16, _ posts: inout PostReader) {}
  package func cancelled(_ peer: LinkPeer, _ call: IncomingCall) {}
  package func writable(_ peer: LinkPeer, stream: UInt16) {}
  package func heard(_ peer: LinkPeer, at: UInt64) {}
  package func recovered(_ peer: LinkPeer) {}
  package func identified(_ peer: LinkPeer) {}
  package func undelivered(_ peer: LinkPeer, stream: UInt16, messages: Int) {}
  package func refused(_ address: SocketAddress?, _ reason: LinkRefusal) {}
  package func refused(_ address: SocketAddress?, _ reason: LinkRefusal, why: String?) {
    refused(address, reason)
  }
}
