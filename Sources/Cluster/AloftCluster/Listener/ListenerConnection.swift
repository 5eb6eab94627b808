import AloftAtomics
import AloftClientCore
import AloftEngine
import AloftSession

/// A client's connection on the node's side.
@safe
final class ListenerConnection: Turn {
  /// What its next requests wait for.
  enum Wait {
    case no
    /// Its own answers.
    case forItself
    /// Other requests of its principal.
    case forOthers
  }

  let channel: ListenerChannel
  let parser = FrameParser(lengthMax: ClientListener.greetingFrameMax)
  /// A value that is unique to this connection; nil until it is encrypted, if it should be.
  var binding: [UInt8]?
  var greeting: ClientGreeting?
  /// The time-out of the greeting, and then the token's expiry.
  var timer: TimerID?
  var isUp = false
  var isOver = false
  /// Nil until the client is authenticated.
  var grant: ClientGrant?
  /// The share of its principal, with the principal's other connections.
  var share: PrincipalShare?
  /// Its place in `ClientListener.members`.
  var place = 0
  /// Unanswered requests, and the number of queries among them.
  var requests = 0
  var questions = 0
  /// The approximate size of the latest answers to queries. At first, the largest state that a
  /// session has by default.
  var answerBytes = 64 << 10
  var waits = Wait.no
  /// Since when it hasn't been read.
  var pause: RequestWait?
  /// That pause has been one for other requests of its principal.
  var isQueued = false
  var parked: ParkedWrites = .init()
  /// The index in its welcome: every write that is first sent here gets a higher one.
  var welcomeIndex: UInt64 = 0
  var subscriptions: [UInt32: OutboxFollower] = [:]

  init(_ channel: ListenerChannel) { self.channel = channel }
}
