internal import AloftNode
import Distributed
import Synchronization

/// Calls of other nodes that are being carried out here.
struct ServedCalls: Sendable {
  var tasks: [Node.IncomingCall.Key: Task<Void, Never>] = [:]
}

extension AloftActorSystem {
  /// Accepts calls from now on. The node keeps the closures, so they must not retain the system.
  func serve() {
    node.onActorCall { [weak self] call, bytes in
      guard let self else { return call.refuse(code: 1) }
      serve(call, unsafe bytes.withUnsafeBytes { unsafe Array($0) })
    } cancelled: { [weak self] key in
      guard let self, let task = served.withLock({ $0.tasks[key] }) else { return }
      GracePeriod.cancel(task, after: options.gracePeriod)
    }
  }

  /// On the node's loop.
  private func serve(_ call: Node.IncomingCall, _ bytes: [UInt8]) {
    let request: ActorRequest
    do throws(CompactDamage) {
      request = try ActorRequest(bytes)
    } catch {
      let handler = AloftResultHandler()
      handler.fail(.incompatible, "the call can't be read")
      return node.answer(call, handler.reply)
    }
    switch request {
    case .lookUp(let name): node.answer(call, answer(toLookUp: name))
    case .invoke(let invocation):
      let isTaken = served.withLock { served in
        guard served.tasks.count < options.servedMax else { return false }
        // The task can't remove its entry before it is added, because that needs the lock.
        served.tasks[call.key] = Task { [self] in
          let reply = await carryOut(invocation)
          self.served.withLock { _ = $0.tasks.removeValue(forKey: call.key) }
          // A caller whose deadline has passed is to see that, not the cancellation's error.
          if !Task.isCancelled { node.answer(call, reply) }
        }
        return true
      }
      if !isTaken { call.refuse(code: Refusal.busy) }
    }
  }

  /// A call from this node to an actor that isn't reached directly.
  func serveHere(_ request: [UInt8]) async -> [UInt8] {
    guard case .invoke(let invocation) = try? ActorRequest(request) else {
      preconditionFailure("a call that was made here can't be read")
    }
    return await carryOut(invocation)
  }

  private func carryOut(_ invocation: ActorRequest.Invocation) async -> [UInt8] {
    let handler = AloftResultHandler()
    let id = AloftActorID(
      node: number, incarnation: invocation.incarnation, number: invocation.number)
    guard id.incarnation == incarnation, let actor = find(id.number) else {
      handler.fail(.noSuchActor, Self.noSuchActor(id).message)
      return handler.reply
    }
    // A target is a function of one type, or protocol, and relies on getting an actor of that.
    guard
      _mangledTypeName(type(of: actor)) == invocation.type
        || ActorStub.isKnown(invocation.type, as: actor)
    else {
      handler.fail(
        .incompatible, "\(id) is a \(type(of: actor)), not the type that the caller expects")
      return handler.reply
    }
    do {
      try await carryOut(invocation, actor, handler)
    } catch {
      handler.fail(.incompatible, "\(invocation.target) can't be called on \(id): \(error)")
    }
    return handler.reply
  }

  private func carryOut(
    _ invocation: ActorRequest.Invocation, _ actor: some DistributedActor,
    _ handler: AloftResultHandler
  ) async throws {
    var decoder = AloftInvocationDecoder(invocation, self)
    try await executeDistributedTarget(
      on: actor, target: RemoteCallTarget(invocation.target), invocationDecoder: &decoder,
      handler: handler)
  }
}
