import Aloft
import AloftNode
import AloftSessionClient
import TestSupport
import Testing

/// Makes each public call on what is left of a node and its client, and expects the results of
/// docs/reference/GUARANTEES.md. Overloads that only convert their bytes are left out.
final class LateClusterCalls: Sendable {
  /// Callbacks that were promised and haven't come.
  let owed: Guarded<Int> = .init(0)
  private let old: EndedCluster
  private let long: Duration = EndedCluster.long

  init(_ old: EndedCluster) { self.old = old }

  func make() async {
    await useNode(old.node)
    await useLinks(old.node)
    await useSessions(old.node.sessions, old.session.id, old.session.principal)
    useCallbacks(old.node.sessions, old.session.id, old.session.principal)
    await useEither(old.session)
    await useSession(old.session)
    await useTopic(old.topic)
    await useEntity(old.entity)
    await useClient(old.client, old.clientSession.id)
    await useEither(old.clientSession)
    await useSession(old.clientSession)
    await old.client.close()
    await old.node.shutdown()
    await fails("the node has been shut down") { try await old.node.leave(within: long) }
  }

  /// The call throws an error whose code or text is `wanted`.
  private func fails<Value>(
    _ wanted: String = "notAccepting", at place: SourceLocation = #_sourceLocation,
    _ call: () async throws -> Value
  ) async {
    var text: String = "no error"
    do { _ = try await call() } catch {
      text = "\(error)"
      if (error as? SessionFailure)?.code == .notAccepting { text = "notAccepting" }
      if (error as? AloftError)?.code == .closed { text = "closed" }
    }
    #expect(text.contains(wanted), sourceLocation: place)
  }

  /// A callback that has to come, with true.
  private func told(at place: SourceLocation = #_sourceLocation) -> @Sendable (Bool) -> Void {
    owed.with { $0 += 1 }
    return { [owed] isRight in
      #expect(isRight, sourceLocation: place)
      owed.with { $0 -= 1 }
    }
  }

  private func refused(
    at place: SourceLocation = #_sourceLocation
  ) -> @Sendable (SessionFailure?) -> Void {
    let done: @Sendable (Bool) -> Void = told(at: place)
    return { done($0?.code == .notAccepting) }
  }

  private func useNode(_ node: Node) async {
    let down: String = "shut down"
    let again = NodeOptions(name: "b", keys: [ListenerNodes.key], data: "/dev/null/none")
    await fails("closed") { try await old.runtime.join(again, within: long) }
    #expect(node.isFounder || testStore != nil)
    #expect(node.name == "a" && node.owners[0] >= 0)
    #expect(await node.address != node.sessionAddress)
    #expect(await node.status() == nil)
    #expect(await node.clientStatistics() == nil)
    await fails(down) { try await node.setDraining("a", true) }
    await fails(down) { try await node.setWeight("a", 1) }
    await fails(down) { try await node.forget("a") }
    await fails("has ended") { try await node.setKeys([ListenerNodes.key]) }
    await fails("has ended") {
      try await node.setCertificates(.init(certificate: [1], privateKey: [1], authorities: [1]))
    }
    await fails("has ended") { try await node.clientToken(for: "ann") }
    await fails(down) { try await node.backup(to: "/dev/null/none") }
    await fails(down) { for try await _ in node.backup() {} }
    await fails(down) { try await node.leave(within: long) }
    await node.onNameConflict { _, _ in }
  }

  private func useLinks(_ node: Node) async {
    let bytes: [UInt8] = [1]
    let (answered, cancelled) = (told(), told())
    node.onCall { _, _ in }
    node.onMessage { _, _ in }
    node.onUndelivered { _, _, _ in }
    await fails("noLink") { try await node.call(1, bytes, within: long) }
    node.call(1, RawSpan(), within: long) { answered($1 == .noLink) }
    await fails("stopped") { try await node.send(2, bytes, delivery: .acknowledged, within: long) }
    await fails("stopped") { try await node.write(2, bytes, within: long) }
    #expect(await node.broadcast(bytes) == 0)
    #expect(old.call.from > 0)
    old.call.reply(bytes)
    old.call.refuse(code: 2)
    old.call.onCancelled { cancelled(true) }
  }

  private func useSessions(_ sessions: Sessions, _ id: SessionID, _ ann: Principal) async {
    let text: String = old.clientSession.id
    await fails { try await sessions.create() }
    await fails { try await sessions.open(named: "n") }
    await fails { try await sessions.findOrCreate(named: "n") }
    await fails { try await sessions.get(id, principal: ann) }
    await fails { try await sessions.get(text, principal: ann) }
    await fails { try await sessions.get(named: "n") }
    await fails { try await sessions.find(text, principal: ann) }
    await fails { try await sessions.find(named: "n") }
    await fails { try await sessions.resume(text, principal: ann) }
    await fails { try await sessions.session(text: text) }
    await fails { try await sessions.session(named: "n") }
    await fails { try await sessions.text(of: id) }
    await fails { try await sessions.principal("ann") }
    await fails { try await sessions.list(principal: ann) }
    await fails { try await sessions.closeAll(principal: ann) }
    await fails { try await sessions.listTopics() }
    await fails { try await sessions.cursor(of: [old.topic]) }
    await fails { try await sessions.count() }
    await fails { try await sessions.count(principal: ann) }
    #expect(await sessions.statistics() == nil)
    await sessions.serve(nil)
  }

  private func useCallbacks(_ sessions: Sessions, _ id: SessionID, _ ann: Principal) {
    let text: String = old.clientSession.id
    let (created, put, appended, closed) = (refused(), refused(), refused(), refused())
    let (read, readMany, found, attached) = (refused(), refused(), refused(), refused())
    sessions.create(RawSpan()) { created($1) }
    sessions.put(RawSpan(), to: id, principal: ann) { put($1) }
    sessions.append(RawSpan(), to: id, principal: ann) { appended($1) }
    sessions.close(id, principal: ann) { closed($1) }
    sessions.read(id, principal: ann) { read($2) }
    sessions.read([id], principal: ann) { readMany($3) }
    sessions.find(text, principal: ann) { found($3) }
    sessions.attach(text, principal: ann) { attached($1) }
    #expect(sessions.textNow(of: id) == nil)
    #expect(throws: SessionFailure.self) { try sessions.idNow(of: text) }
  }

  private func useEither(_ session: some ClusterSession) async {
    await fails { try await session.put([1]) }
    await fails { try await session.put([1], key: "k") }
    await fails { try await session.append([1]) }
    await fails { try await session.append([1], key: "k") }
    await fails { try await session.patch(["f": [1]]) }
    await fails { try await session.patch(["f": [1]], key: "k") }
    await fails { try await session.publish([1]) }
    await fails { try await session.publish([1], key: "k") }
    await fails { try await session.update { $0 = [1] } }
    await fails { try await session.update(key: "k") { $0 = [1] } }
    await fails { try await session.details() }
    await fails { try await session.events(from: 0, max: 1) }
    await fails { try await session.acknowledge(through: 1) }
    await fails { try await session.remainingLifetime() }
    await fails { try await session.setIdleTimeout(long) }
    await fails { try await session.setLifetime(long) }
    await fails { try await session.setPhase(.suspended) }
    await fails { try await session.touch() }
    await fails { try await session.close() }
  }

  private func useSession(_ session: Session) async {
    await fails { try await session.text }
    await fails { try await session.read() }
    await fails { try await session.read(.atLeast(0)) }
    await fails { try await session.readConfirmed() }
    await fails { try await session.peek() }
    await fails { try await session.peekWithLifetime() }
    await fails { try await session.put([1]) }
    await fails { try await session.append([1]) }
    await fails { try await session.regenerate() }
    await fails { try await session.attach() }
    await fails { try await session.subscribe() }
    await fails { try await session.subscribe(countsAsUse: false) }
    old.attachment.detach()
  }

  private func useTopic(_ topic: Topic) async {
    await fails { try await topic.publish([1]) }
    await fails { try await topic.publish(contentsOf: [[1], [2]], key: "k") }
    await fails { try await topic.publish([1], state: [1]) }
    await fails { try await topic.publish([1], patch: ["f": [1]]) }
    await fails { try await topic.update { $0 } }
    await fails { try await topic.cursor }
    await fails { try await topic.read() }
    await fails { try await topic.info() }
    await fails { for try await _ in topic.events(from: .oldest) {} }
    await fails { try await topic.setHistory(.init(events: 8)) }
    await fails { try await topic.setIdleTimeout(long) }
    await fails { try await topic.endStreams(of: old.session.principal) }
    await fails { try await topic.delete() }
  }

  private func useEntity(_ entity: Entity) async {
    await fails {
      try await old.node.entities("late") { _ in EndedCluster.Keeper(kept: .init(nil)) }
    }
    await fails { try await entity.siblings["e"].call([1], within: long) }
    #expect(entity.name == "e" && entity.state.isEmpty && !entity.hasAlarm && !entity.isResuming)
    await fails { try entity.save([1]) }
    await fails { try entity.setAlarm(after: long) }
    await fails { try entity.cancelAlarm() }
    await fails { try await entity.flush(.ending) }
  }

  private func useClient(_ client: SessionClient, _ id: String) async {
    await fails { try await SessionClient.connect(old.runtime, old.clientOptions, within: long) }
    #expect(await client.state == .closed)
    #expect(await client.token == 0)
    #expect(await client.statistics().connections == 0)
    for await state in client.states() { Issue.record("\(state) after the end") }
    await fails { try await client.create() }
    await fails { try await client.open(named: "n") }
    await fails { try await client.findOrCreate(named: "n") }
    await fails { try await client.resume(id) }
    await fails { try await client.get(id) }
    await fails { try await client.get(named: "n") }
    await fails { try await client.find(id) }
    await fails { try await client.find(named: "n") }
    await fails { try await client.session(named: "n") }
    await fails { try await client.list() }
    await fails { try await client.closeAll() }
  }

  private func useSession(_ session: ClientSession) async {
    await fails { try await session.read() }
    await fails { try await session.readConfirmed() }
    await fails { try await session.peek() }
    await fails { try await session.peekWithLifetime() }
    await fails { try await session.regenerate() }
    await fails { try await session.attach() }
    await fails { try await session.subscribe() }
    await fails { try await session.subscribe(countsAsUse: false) }
    old.clientAttachment.detach()
  }
}
