internal import Aloft
internal import AloftNode
public import Distributed
import Synchronization

/// Actors that are checked in under a name: retained until they are checked out.
struct ActorNames: Sendable {
  struct Entry: Sendable {
    let actor: any DistributedActor
    let id: AloftActorID
    /// Registered under the name in the registry, for all nodes.
    let mailbox: Mailbox
  }

  var byName: [String: Entry] = [:]
}

/// Ignores the messages to a name's mailbox.
private final class Nobody: MailboxHandler {
  func received(_ mailbox: Mailbox, _ message: consuming Message) {}
}

extension AloftActorSystem {
  /// An actor's name in the registry.
  private static func key(_ name: String) -> String { "actor:\(name)" }

  /// Gives an actor of this node a name, with which all nodes can find it, and retains it. The name
  /// ends with the node, or by ``checkOut(_:)``. If two nodes use the same name at the same time,
  /// each keeps its own.
  /// - Parameter name: 1 to 249 bytes. The registry has it with the prefix `actor:`.
  /// - Throws: `nameTaken`, `noSuchActor` for an actor of another node.
  public func checkIn<Act: DistributedActor>(
    _ actor: Act, as name: String
  ) async throws where Act.ID == ActorID {
    guard actor.id.node == number, actor.id.incarnation == incarnation else {
      throw AloftActorError(
        .noSuchActor,
        "\(actor.id) isn't an actor of this node: check it in on its own node")
    }
    let mailbox = try await node.runtime.mailbox(on: node.eventLoop, handler: Nobody())
    // Other nodes may ask for the name as soon as they know it.
    let isFree = names.withLock { names in
      guard names.byName[name] == nil else { return false }
      names.byName[name] = ActorNames.Entry(actor: actor, id: actor.id, mailbox: mailbox)
      return true
    }
    do {
      guard isFree else {
        throw AloftActorError(
          .nameTaken,
          "\"\(name)\" belongs to another actor")
      }
      try node.runtime.registry.register(Self.key(name), mailbox)
    } catch {
      if isFree { names.withLock { _ = $0.byName.removeValue(forKey: name) } }
      mailbox.close(drain: false)
      guard let error = error as? AloftError, error.code == .nameTaken else { throw error }
      throw AloftActorError(.nameTaken, "\"\(name)\" belongs to another actor")
    }
  }

  /// Removes a name of this node, and no longer retains its actor. Returns false when no actor here
  /// has the name.
  @discardableResult
  public func checkOut(_ name: String) -> Bool {
    guard let entry = names.withLock({ $0.byName.removeValue(forKey: name) }) else { return false }
    entry.mailbox.close(drain: false)
    return true
  }

  /// The actor with a name, on any node; nil when there was none within `limit`.
  /// - Throws: ``AloftActorError`` when its node can't be asked, or the actor has another type.
  public func lookUp<Act: DistributedActor>(
    _ type: Act.Type, _ name: String, within limit: Duration = .zero
  ) async throws -> Act? where Act.ID == ActorID, Act.ActorSystem == AloftActorSystem {
    let start = ContinuousClock.now
    while true {
      if let node = whereabouts(name), let id = try await ask(node, for: name, Act.self) {
        return try Act.resolve(id: id, using: self)
      }
      // Names arrive with links, which take a while after a start, so this doesn't poll often.
      if ContinuousClock.now - start >= limit { return nil }
      try await Task.sleep(for: .milliseconds(5))
    }
  }

  /// The number of the node that has a name.
  private func whereabouts(_ name: String) -> Int? {
    guard case .mailbox(let mailbox) = node.runtime.registry.lookUp(Self.key(name)) else {
      return nil
    }
    return Node.number(having: mailbox) ?? number
  }

  /// Nil when the name was removed meanwhile.
  private func ask<Act: DistributedActor>(
    _ node: Int, for name: String, _ type: Act.Type
  ) async throws -> AloftActorID? {
    if node == number { return names.withLock { $0.byName[name]?.id } }
    let target = RemoteCallTarget("the look-up of \"\(name)\"")
    var reply: CompactReader
    do {
      reply = try await ask(
        node, ActorRequest.lookUp(name), within: Self.callLimit ?? options.callLimit, "\"\(name)\"")
    } catch let error as AloftActorError where error.code == .linkDown {
      // The name ends with its node.
      return nil
    }
    switch try kind(of: &reply, target) {
    case .value:
      let found = try decode(FoundActor.self, &reply, target)
      let wanted = _mangledTypeName(type) ?? ""
      // Whether the actor conforms to a protocol is checked on its node, with the first call.
      guard found.type == wanted || ActorStub.isStub(wanted) else {
        throw AloftActorError(.incompatible, "\"\(name)\" is a \(found.type), not a \(type)")
      }
      return found.id
    case .done: return nil
    default: throw Self.strangeReply(target)
    }
  }

  func answer(toLookUp name: String) -> [UInt8] {
    guard let entry = names.withLock({ $0.byName[name] }) else { return [ReplyKind.done.rawValue] }
    var reply = [ReplyKind.value.rawValue]
    let found = FoundActor(id: entry.id, type: _mangledTypeName(type(of: entry.actor)) ?? "")
    guard (try? CompactEncoder.append(found, to: &reply)) != nil else {
      return [ReplyKind.done.rawValue]
    }
    return reply
  }
}

private struct FoundActor: Codable {
  var id: AloftActorID
  var type: String
}
