import AloftAtomics
import AloftC
import AloftClientCore
import AloftCluster
import AloftEngine
import AloftHTTP
import AloftHTTPCodec
import AloftSession
import AloftTopicStream
public import CAloft

// `aloft_topics.h` is the manual of all of these.

extension SessionsHandle {
  fileprivate func topicRoute() throws(AloftError) -> TopicRoute {
    guard case .node(let handle, _) = way else {
      throw AloftError(ALOFT_EINVAL, "topics need sessions of aloft_node_sessions, not a client's")
    }
    return TopicRoute(home: handle.loop, milliseconds: milliseconds) { handle.node?.sessions }
  }

  fileprivate func finder(of text: String) -> SessionEndWatch.Finder {
    let name: [UInt8] = if case .node(_, let principal) = way { principal } else { [] }
    return { keys in
      keys.id(text: text).map { ($0, name.isEmpty ? .anyone : keys.principal(named: name)) }
    }
  }
}

private func validating<Value>(_ body: () throws -> Value) throws(AloftError) -> Value {
  do { return try body() } catch { throw AloftError(ALOFT_EINVAL, "\(error)") }
}

private func readTopic(
  _ topic: UnsafePointer<CChar>?, _ options: UnsafePointer<aloft_topic_options>?
) throws(AloftError) -> TopicSpec {
  let name: String = unsafe try givenText(topic, "topic")
  let given: aloft_topic_options = unsafe try read(options, or: aloft_topic_options())
  let durability: SessionDurability = try given.durability.choice(
    "durability", [ALOFT_DURABILITY_REPLICATED: .replicated, ALOFT_DURABILITY_DURABLE: .durable])
  let idleMs: UInt32 = given.idle_timeout_ms == 0 ? 86_400_000 : given.idle_timeout_ms
  return try validating {
    try TopicSpec(
      name, events: given.events_max == 0 ? 4_096 : Int(given.events_max),
      bytes: given.bytes_max == 0 ? 1 << 20 : Int(given.bytes_max), durability: durability,
      idleTimeoutMs: idleMs == .max ? 0 : idleMs)
  }
}

/// Has `body` ask on the loop. The handle answers in its place if it is destroyed first.
private func askForCursor(
  _ sessions: OpaquePointer?, _ done: aloft_topic_done?, _ context: UnsafeMutableRawPointer?,
  _ body:
    @escaping @Sendable (NodeTopics, UInt32, @escaping (SessionOutcome, TopicCursor?) -> Void)
    -> Void
) throws {
  let handle: SessionsHandle = unsafe try SessionsHandle.of(sessions)
  let route: TopicRoute = try handle.topicRoute()
  let promise = SessionPromise(ended: .failure(.runtimeClosed)) { result in
    guard let reply = try? result.get() else {
      return unsafe done?(Int32(ALOFT_ESHUTDOWN), aloft_cursor(), context) ?? ()
    }
    let outcome: SessionOutcome = reply.outcome
    if let failure = AloftError(outcome) {
      unsafe done?(Int32(failure.report()), aloft_cursor(), context)
    } else {
      unsafe done?(0, aloft_cursor(epoch: outcome.version, number: outcome.number), context)
    }
  }
  try promise.begin { promise in
    try handle.loop.execute {
      func ask(_ sessions: ClusterSessions, _ answer: @escaping (SessionOutcome) -> Void) {
        body(sessions.topics, route.milliseconds) { outcome, cursor in
          let found = cursor.map { SessionOutcome(.done, version: $0.epoch, number: $0.number) }
          answer(found ?? outcome)
        }
      }
      if case .node(let node, _) = handle.way, handle.loop !== node.loop {
        return handle.run(promise) { _ in
          node.relay?.call { sessions, call in
            ask(sessions) { call.finish($0) }
          } answer: { outcome, _ in
            handle.complete(promise, outcome, id: "")
          }
        }
      }
      guard let sessions = route.sessions() else { return }
      handle.run(promise) { _ in ask(sessions) { handle.complete(promise, $0, id: "") } }
    }
  }
}

// swift-format-ignore: AlwaysUseLowerCamelCase
@c @implementation
public func aloft_topic_publish(
  _ sessions: OpaquePointer!, _ topic: UnsafePointer<CChar>!,
  _ options: UnsafePointer<aloft_topic_options>!, _ key: UnsafePointer<CChar>!,
  _ data: UnsafeRawPointer!, _ length: Int, _ done: aloft_topic_done!,
  _ context: UnsafeMutableRawPointer!
) -> Int32 {
  completing {
    let spec: TopicSpec = unsafe try readTopic(topic, options)
    let given: String? = unsafe try text(key, "key")
    if let given { _ = try validating { try IdempotencyKey.hash(given) } }
    let key: [UInt8]? = given.map { Array($0.utf8) }
    let write = TopicWrite([unsafe try bytes(data, length)], key: key)
    unsafe try askForCursor(sessions, done, context) { topics, milliseconds, answer in
      topics.publish(write, to: spec, milliseconds: milliseconds, answer)
    }
  }
}

// swift-format-ignore: AlwaysUseLowerCamelCase
@c @implementation
public func aloft_topic_cursor(
  _ sessions: OpaquePointer!, _ topic: UnsafePointer<CChar>!,
  _ options: UnsafePointer<aloft_topic_options>!, _ done: aloft_topic_done!,
  _ context: UnsafeMutableRawPointer!
) -> Int32 {
  completing {
    let spec: TopicSpec = unsafe try readTopic(topic, options)
    unsafe try askForCursor(sessions, done, context) { topics, milliseconds, answer in
      topics.open(spec, wantsFeed: false, milliseconds: milliseconds) {
        answer($0, $1?.bounds.resolve(nil, else: .latest))
      }
    }
  }
}

// swift-format-ignore: AlwaysUseLowerCamelCase
@c @implementation
public func aloft_topic_read(
  _ sessions: OpaquePointer!, _ topic: UnsafePointer<CChar>!,
  _ options: UnsafePointer<aloft_topic_options>!, _ after: UnsafePointer<aloft_cursor>!,
  _ callbacks: UnsafePointer<aloft_reader_callbacks>!, _ context: UnsafeMutableRawPointer!,
  _ reader: UnsafeMutablePointer<OpaquePointer?>!
) -> Int32 {
  unsafe ReaderHandle.create(at: reader) {
    let cursor: aloft_cursor? = unsafe after?.pointee
    return unsafe try ReaderHandle(
      SessionsHandle.of(sessions).topicRoute(), readTopic(topic, options),
      after: cursor.map { TopicCursor(epoch: $0.epoch, number: $0.number) },
      Callbacks(callbacks, aloft_reader_callbacks(), context))
  }
}

// swift-format-ignore: AlwaysUseLowerCamelCase
@c @implementation
public func aloft_reader_resume(_ reader: OpaquePointer!) -> Int32 {
  unsafe ReaderHandle.with(reader) { try $0.resume() }
}

// swift-format-ignore: AlwaysUseLowerCamelCase
@c @implementation
public func aloft_reader_close(_ reader: OpaquePointer!) -> Int32 {
  if unsafe reader == nil { return Int32(ALOFT_OK) }
  return unsafe ReaderHandle.with(reader) { try $0.close() }
}

// swift-format-ignore: AlwaysUseLowerCamelCase
@c @implementation
public func aloft_http_respond_topics(
  _ exchange: aloft_exchange, _ sessions: OpaquePointer!,
  _ stream: UnsafePointer<aloft_topic_stream>!, _ lastEventID: UnsafePointer<CChar>!,
  _ query: UnsafePointer<CChar>!
) -> Int32 {
  withExchange(exchange) { exchange in
    let handle: SessionsHandle = unsafe try SessionsHandle.of(sessions)
    let route: TopicRoute = try handle.topicRoute()
    guard unsafe stream != nil else { throw AloftError.null("stream") }
    let given: aloft_topic_stream = unsafe try read(stream, or: aloft_topic_stream())
    guard let names = unsafe given.topics else { throw AloftError.null("topics") }
    let count = unsafe Int(given.topics_count)
    try validating { try TopicResponse.check(count: count) }
    let topics = unsafe try TopicResponse(
      (0..<count).map { (route, unsafe try readTopic(names[$0], given.options)) },
      lastEventID: lastEventID.map { unsafe String(cString: $0) },
      query: query.map { unsafe String(cString: $0) },
      start: given.from_oldest == 0 ? .latest : .oldest,
      login: text(given.login, "login").map { (route, handle.finder(of: $0)) })
    var response: HTTPResponse = .events(deferred: topics)
    let fields: HTTPFields = unsafe try readFields(given.fields, given.fields_count)
    for field in fields { response.fields.add(field.name, field.value) }
    return exchange.respond(response) ? ALOFT_OK : ALOFT_ECLOSED
  }
}
