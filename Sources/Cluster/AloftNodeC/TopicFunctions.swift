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
  func topicRoute() throws(AloftError) -> TopicRoute {
    guard case .node(let handle, _) = way else {
      throw AloftError(ALOFT_EINVAL, "topics need sessions of aloft_node_sessions, not a client's")
    }
    return TopicRoute(handle.relay, milliseconds: milliseconds)
  }

  fileprivate func finder(of text: String) -> SessionEndWatch.Finder {
    let name: [UInt8] = if case .node(_, let principal) = way { principal } else { [] }
    return { keys in
      keys.id(text: text).map { ($0, name.isEmpty ? .anyone : keys.principal(named: name)) }
    }
  }
}

func readTopic(
  _ topic: UnsafePointer<CChar>?, _ options: UnsafePointer<aloft_topic_options>?
) throws(AloftError) -> TopicSpec {
  let name: String = unsafe try givenText(topic, "topic")
  let given: aloft_topic_options = unsafe try read(options, or: aloft_topic_options())
  let durability: SessionDurability = try given.durability.choice(
    "durability", [ALOFT_DURABILITY_REPLICATED: .replicated, ALOFT_DURABILITY_DURABLE: .durable])
  let idleMs: UInt32 =
    given.idle_timeout_ms == 0 ? TopicName.usualIdleTimeoutMs : given.idle_timeout_ms
  return try validating {
    try TopicSpec(
      name, events: given.eventsMax, bytes: given.bytesMax, ageMs: given.age_ms,
      durability: durability, idleTimeoutMs: idleMs == .max ? 0 : idleMs)
  }
}

extension aloft_topic_options {
  var eventsMax: Int { events_max == 0 ? TopicName.usualEventCount : Int(events_max) }
  var bytesMax: Int { bytes_max == 0 ? TopicName.usualByteCount : Int(bytes_max) }
}

/// The bytes of a caller's key for a write of a topic; nil for NULL.
func topicKey(_ key: UnsafePointer<CChar>?) throws(AloftError) -> [UInt8]? {
  guard let key: String = unsafe try text(key, "key") else { return nil }
  _ = try validating { try IdempotencyKey.hash(key) }
  return Array(key.utf8)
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
    let write = unsafe try TopicWrite([bytes(data, length)], key: topicKey(key))
    unsafe try TopicRequest(done, context).send(sessions) { sessions, milliseconds, answer in
      sessions.topics.publish(write, to: spec, milliseconds: milliseconds, answer)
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
    unsafe try TopicRequest(done, context).send(sessions) { sessions, milliseconds, answer in
      sessions.topics.open(spec, wantsFeed: false, milliseconds: milliseconds) {
        answer($0, $1?.bounds.latest)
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
      after: cursor.map(TopicCursor.init),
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
  let id = ExchangeID(exchange)
  return id.with { exchange in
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
    guard let exchange else { return id.post(response, byteCount: 0) }
    return exchange.respond(response) ? ALOFT_OK : ALOFT_ECLOSED
  }
}
