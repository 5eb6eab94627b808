public import AloftNode
public import Distributed
import Synchronization

/// An actor system whose distributed actors run on the nodes of a cluster.
///
/// ```swift
/// distributed actor Counter {
///   typealias ActorSystem = AloftActorSystem
///   private var total = 0
///   distributed func add(_ amount: Int) -> Int {
///     total += amount
///     return total
///   }
/// }
///
/// let system = try await AloftActorSystem(on: node)
/// let counter = Counter(actorSystem: system)
/// try await system.checkIn(counter, as: "counter")
/// // on another node:
/// if let counter = try await system.lookUp(Counter.self, "counter", within: .seconds(5)) {
///   print(try await counter.add(1))
/// }
/// ```
/// **Calls** of an actor on another node are carried out there, at most once. A call is cancelled
/// when the caller's task is cancelled or the time limit is over (`Options.callLimit`,
/// `withCallLimit`), and at once when the link to the node ends, because its process died or the
/// cluster declared it dead. The caller then gets an ``AloftActorError``. The actor's task has ten
/// seconds to finish (`Options.gracePeriod`), and is then cancelled. An error that the actor throws
/// reaches the caller unchanged if it is `Codable`.
///
/// **Protocols** that are `@Resolvable` have stubs, with which an actor can be called and looked up
/// without knowing its type.
///
/// **Arguments and results** are `Codable`. So are distributed actors: the receiver gets a
/// reference to the same actor.
///
/// **Lifetimes**: the system doesn't retain its actors, except for those that are checked in. Calls
/// of an actor that is gone throw `noSuchActor`, as do calls of actors of an ended process, even
/// when its node has rejoined.
///
/// **Security**: every node of the cluster may call. The types named in a call are looked up among
/// those of this process, so their `init(from:)` should do nothing but decode.
///
/// **Threads**: any.
public final class AloftActorSystem: DistributedActorSystem {
  public typealias ActorID = AloftActorID
  public typealias InvocationEncoder = AloftInvocationEncoder
  public typealias InvocationDecoder = AloftInvocationDecoder
  public typealias ResultHandler = AloftResultHandler
  public typealias SerializationRequirement = any Codable

  /// Options of an actor system.
  public struct Options: Sendable {
    /// How long a call waits for its answer.
    public var callLimit: Duration = .seconds(5)
    /// Maximum number of calls of other nodes that are under way here. The default is the maximum
    /// number of calls of one node. Further calls throw `busy`.
    public var servedMax = 65_536
    /// How long the task of another node's call may go on when its caller no longer waits, or this
    /// node stops. Then it is cancelled; until it ends, it counts against ``servedMax``. `.zero`
    /// cancels it at once. A long poll needs that, or it may take an item for a caller that has
    /// gone.
    public var gracePeriod: Duration = .seconds(10)

    public init() {}
  }

  /// The node on which its actors run.
  public let node: Node
  /// Its options.
  public let options: Options
  let number: Int
  let incarnation: UInt64
  private let actors = Mutex(Actors())
  let names = Mutex(ActorNames())
  let served = Mutex(ServedCalls())

  /// Actors by number. They aren't retained.
  private struct Actors: Sendable {
    struct Entry: Sendable {
      weak var actor: (any DistributedActor)?
    }

    var byNumber: [UInt64: Entry] = [:]
  }

  /// Makes the node's actor system. A node has one: a second one takes over the calls of the first.
  /// - Throws: `stopped` when the node isn't a member.
  public init(on node: Node, _ options: Options = .init()) async throws {
    guard let status = await node.status(), status.isMember else {
      throw AloftActorError(.stopped, "the node isn't a member of its cluster")
    }
    self.node = node
    self.options = options
    number = status.node
    incarnation = status.incarnation
    serve()
  }

  // MARK: Lifetimes of actors

  public func resolve<Act: DistributedActor>(
    id: ActorID, as actorType: Act.Type
  ) throws -> Act? where Act.ID == ActorID {
    guard id.node == number, id.incarnation == incarnation else { return nil }
    guard let actor = find(id.number) else { throw Self.noSuchActor(id) }
    if let typed = actor as? Act { return typed }
    // A protocol's stub isn't an actor of its own: it calls this one through the system.
    if ActorStub.isKnown(_mangledTypeName(Act.self) ?? "", as: actor) { return nil }
    throw AloftActorError(.incompatible, "\(id) is a \(type(of: actor)), not a \(Act.self)")
  }

  public func assignID<Act: DistributedActor>(
    _ actorType: Act.Type
  ) -> ActorID where Act.ID == ActorID {
    // The node counts them, because names outlive an actor system.
    let number = node.nextActor()
    return ActorID(node: self.number, incarnation: incarnation, number: number)
  }

  public func actorReady<Act: DistributedActor>(_ actor: Act) where Act.ID == ActorID {
    actors.withLock { $0.byNumber[actor.id.number] = Actors.Entry(actor: actor) }
  }

  public func resignID(_ id: ActorID) {
    actors.withLock { _ = $0.byNumber.removeValue(forKey: id.number) }
  }

  func find(_ number: UInt64) -> (any DistributedActor)? {
    actors.withLock { $0.byNumber[number]?.actor }
  }

  static func noSuchActor(_ id: ActorID) -> AloftActorError {
    AloftActorError(.noSuchActor, "the actor \(id) has ended, or never existed")
  }

  // MARK: Limits

  @TaskLocal static var callLimit: Duration?

  /// Limits how long each call within `body` waits for its answer.
  public static func withCallLimit<Value>(
    _ limit: Duration, isolation: isolated (any Actor)? = #isolation,
    _ body: () async throws -> Value
  ) async rethrows -> Value {
    try await $callLimit.withValue(limit, operation: body, isolation: isolation)
  }

  // MARK: Calls

  public func makeInvocationEncoder() -> InvocationEncoder { InvocationEncoder() }

  public func remoteCall<Act: DistributedActor, Err: Error, Res: Codable>(
    on actor: Act, target: RemoteCallTarget, invocation: inout InvocationEncoder,
    throwing: Err.Type, returning: Res.Type
  ) async throws -> Res where Act.ID == ActorID {
    var reply = try await call(actor, target, invocation)
    guard try kind(of: &reply, target) == .value else { throw Self.strangeReply(target) }
    return try decode(Res.self, &reply, target)
  }

  public func remoteCallVoid<Act: DistributedActor, Err: Error>(
    on actor: Act, target: RemoteCallTarget, invocation: inout InvocationEncoder,
    throwing: Err.Type
  ) async throws where Act.ID == ActorID {
    var reply = try await call(actor, target, invocation)
    guard try kind(of: &reply, target) == .done else { throw Self.strangeReply(target) }
  }

  private func call<Act: DistributedActor>(
    _ actor: Act, _ target: RemoteCallTarget, _ invocation: InvocationEncoder
  ) async throws -> CompactReader where Act.ID == ActorID {
    let request = ActorRequest.invoke(
      actor.id, type: _mangledTypeName(Act.self) ?? "", target: target.identifier, invocation)
    // An actor of an earlier incarnation of this node, or one that is called through its protocol's
    // stub.
    if actor.id.node == number { return CompactReader(await serveHere(request)) }
    return try await ask(
      actor.id.node, request, within: Self.callLimit ?? options.callLimit, "\(actor.id)")
  }

  func ask(
    _ node: Int, _ request: [UInt8], within limit: Duration, _ what: String
  ) async throws -> CompactReader {
    do {
      return CompactReader(
        try await self.node.call(node, kind: CallKind.actor, request, within: limit))
    } catch let error as NodeCallError {
      throw AloftActorError(failed: error, what)
    }
  }

  /// The kind of a reply. Throws the error that the reply contains instead of a result.
  func kind(of reply: inout CompactReader, _ target: RemoteCallTarget) throws -> ReplyKind {
    guard let byte = try? reply.byte(), let kind = ReplyKind(rawValue: byte) else {
      throw Self.strangeReply(target)
    }
    switch kind {
    case .value, .done: return kind
    case .error: throw try thrown(&reply, target)
    case .text: throw AloftActorError(.thrown, try sentence(&reply, target))
    case .noSuchActor: throw AloftActorError(.noSuchActor, try sentence(&reply, target))
    case .incompatible: throw AloftActorError(.incompatible, try sentence(&reply, target))
    }
  }

  private func thrown(
    _ reply: inout CompactReader, _ target: RemoteCallTarget
  ) throws -> any Error {
    let name = try sentence(&reply, target)
    guard let type = _typeByName(name) as? any (Error & Codable).Type else {
      return AloftActorError(
        .thrown,
        "\(target) threw a \(name), a type that this process doesn't have")
    }
    return try decode(type, &reply, target)
  }

  private func sentence(
    _ reply: inout CompactReader, _ target: RemoteCallTarget
  ) throws -> String {
    guard let text = try? reply.text() else { throw Self.strangeReply(target) }
    return text
  }

  func decode<Value: Codable>(
    _ type: Value.Type, _ reply: inout CompactReader, _ target: RemoteCallTarget
  ) throws -> Value {
    do {
      return try CompactDecoder.next(type, from: &reply, userInfo: [.actorSystemKey: self])
    } catch {
      throw AloftActorError(
        .incompatible,
        "the result of \(target) can't be decoded as \(type): \(error)")
    }
  }

  static func strangeReply(_ target: RemoteCallTarget) -> AloftActorError {
    AloftActorError(.incompatible, "the result of \(target) can't be decoded")
  }
}
