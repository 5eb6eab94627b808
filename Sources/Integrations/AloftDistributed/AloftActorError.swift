public import Distributed
internal import AloftNode

/// Why a call of a distributed actor failed outside of the actor.
///
/// ```swift
/// do {
///   total = try await counter.add(1)
/// } catch let error as AloftActorError where error.code == .unreachable {
///   // its node is gone, or there is no way to it
/// }
/// ```
public struct AloftActorError: DistributedActorSystemError, Hashable, CustomStringConvertible {
  /// The kind of an error. Later versions may add some, so switch with a `default`.
  public struct Code: Hashable, Sendable {
    let value: UInt8

    /// There is no link to the actor's node. The call was certainly not carried out.
    public static let unreachable = Code(value: 1)
    /// The link to its node ended meanwhile. The call may have been carried out.
    public static let linkDown = Code(value: 2)
    /// There was no answer in time. The call may have been carried out, or still be.
    public static let deadline = Code(value: 3)
    /// The actor, or its node's incarnation, has ended. The call was not carried out.
    public static let noSuchActor = Code(value: 4)
    /// The link had no room in time, or too many calls are under way on either side. The call was
    /// not carried out.
    public static let busy = Code(value: 5)
    /// The arguments or the result are larger than a message may be.
    public static let tooLarge = Code(value: 6)
    /// The other side can't decode what was sent, because it has another version of the actor, or
    /// no actor system. If that concerns the arguments, the call was not carried out.
    public static let incompatible = Code(value: 7)
    /// The actor threw an error that isn't `Codable`; the message describes it.
    public static let thrown = Code(value: 8)
    /// Another actor has that name.
    public static let nameTaken = Code(value: 9)
    /// The node has stopped, or never joined.
    public static let stopped = Code(value: 10)
  }

  /// The kind of the error, to switch over.
  public let code: Code
  /// The error as one sentence.
  public let message: String

  public var description: String { message }

  init(_ code: Code, _ message: String) {
    self.code = code
    self.message = message
  }

  init(failed error: NodeCallError, _ what: String) {
    switch error {
    case .noLink: self.init(.unreachable, "there is no link to the node of \(what)")
    case .busy: self.init(.busy, "the link to the node of \(what) has no room")
    case .tooLarge: self.init(.tooLarge, "the arguments for \(what) are too long for a message")
    case .timedOut: self.init(.deadline, "\(what) didn't answer in time")
    case .linkDown: self.init(.linkDown, "the link to the node of \(what) ended meanwhile")
    case .refused(Refusal.busy): self.init(.busy, "the node of \(what) serves too many calls")
    case .refused:
      self.init(.incompatible, "the node of \(what) has no actor system, or is stopping")
    }
  }
}

/// Codes with which calls are refused before they are decoded.
enum Refusal {
  static let busy: UInt8 = 2
}
