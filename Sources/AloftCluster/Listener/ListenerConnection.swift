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
  var principal = Principal.anyone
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
  /// The last applied entry when the waiting request was read.
  var waitsSince: UInt64?
  /// When that was.
  var heldAt: UInt64?
  /// Its place in its share's backlog, while its request waits for others. A write takes it along.
  var ticket: Backlog.Ticket?
  /// The index in its welcome: every write that is first sent here gets a higher one.
  var welcomeIndex: UInt64 = 0
  var subscriptions: [UInt32: OutboxFollower] = [:]

  init(_ channel: ListenerChannel) { self.channel = channel }

  /// For a request that no longer waits for others, and hasn't begun.
  func dropTicket() {
    if let ticket: Backlog.Ticket = ticket.take() { share?.backlog.drop(ticket) }
  }
}

/// The requests of a principal's connections that are under way at a node. Used on the node's home
/// loop only.
final class PrincipalShare: @unchecked Sendable {
  var connections = 0
  var requests = 0
  var bytes = 0
  /// Connections whose next request waits until there are fewer.
  var waiting = TurnQueue<ListenerConnection>()
  /// Whether the loop is about to let them go on.
  var isDue: Bool = false
  /// Those requests, and the writes under way. A write counts until its answer, so the estimate
  /// outlasts the moments in which none waits, and learns of the storage's refusals.
  var backlog: Backlog {
    _read { yield box.backlog }
    _modify { yield &box.backlog }
  }
  private lazy var box: BacklogBox = .init()
}

/// Keeps a backlog apart from its share, because few principals need one.
private final class BacklogBox {
  var backlog: Backlog = .init(sharesServer: true)
}
