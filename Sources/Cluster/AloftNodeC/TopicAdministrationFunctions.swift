// swift-format-ignore-file: AlwaysUseLowerCamelCase

import AloftC
import AloftCluster
import AloftEngine
import AloftSession
public import CAloft

// `aloft_topics.h` is the manual of all of these.

/// A topic as C has it, for the time of the call.
func withInfo(
  _ found: TopicAdministration.Described, _ body: (UnsafePointer<aloft_topic_info>) -> Void
) {
  let topic: TopicDescription = found.description
  let isDurable: Bool = topic.durability == .durable
  unsafe topic.name.withCString { name in
    var info = unsafe aloft_topic_info(
      struct_size: MemoryLayout<aloft_topic_info>.size, name: name,
      cursor: aloft_cursor(found.cursor), events_max: UInt32(topic.history.events),
      bytes_max: topic.history.bytes, age_ms: UInt64(topic.history.ageSeconds) * 1_000,
      durability: UInt32(isDurable ? ALOFT_DURABILITY_DURABLE : ALOFT_DURABILITY_REPLICATED),
      idle_timeout_ms: topic.idleTimeoutMs == 0 ? .max : topic.idleTimeoutMs,
      events: UInt32(clamping: topic.eventCount), event_bytes: UInt32(topic.eventBytes),
      state_bytes: UInt32(topic.stateBytes), zero: 0)
    unsafe body(&info)
  }
}

/// Sends a request that has nothing but a status.
private func administer(
  _ sessions: OpaquePointer?, _ done: aloft_task?, _ context: UnsafeMutableRawPointer?,
  _ body: @escaping @Sendable (TopicAdministration, @escaping (SessionOutcome) -> Void) -> Void
) throws {
  unsafe try TopicRequest(task: done, context).send(sessions) { sessions, milliseconds, answer in
    body(TopicAdministration(sessions, milliseconds: milliseconds)) { answer($0, ()) }
  }
}

@c @implementation
public func aloft_topic_describe(
  _ sessions: OpaquePointer!, _ topic: UnsafePointer<CChar>!, _ done: aloft_topic_described!,
  _ context: UnsafeMutableRawPointer!
) -> Int32 {
  completing {
    let spec: TopicSpec = unsafe try readTopic(topic, nil)
    guard let done = unsafe done else { throw AloftError.null("done") }
    let request = TopicRequest<TopicAdministration.Described> { result in
      switch result {
      case .success(let found): unsafe withInfo(found) { unsafe done(0, $0, context) }
      case .failure(let failure): unsafe done(Int32(failure.report()), nil, context)
      }
    }
    unsafe try request.send(sessions) { sessions, milliseconds, answer in
      TopicAdministration(sessions, milliseconds: milliseconds).describe(spec, answer)
    }
  }
}

@c @implementation
public func aloft_topic_list(
  _ sessions: OpaquePointer!, _ prefix: UnsafePointer<CChar>!, _ visit: aloft_topic_visitor!,
  _ done: aloft_task!, _ context: UnsafeMutableRawPointer!
) -> Int32 {
  completing {
    let prefix: String = unsafe try text(prefix, "prefix") ?? ""
    guard let visit = unsafe visit else { throw AloftError.null("visit") }
    let listing = TopicListing(on: unsafe try SessionsHandle.of(sessions).loop) { found in
      unsafe withInfo(found) { unsafe visit($0, context) }
    }
    let request = TopicRequest<Void>(beforeSuccess: listing.deliver) { result in
      listing.end()
      unsafe done?(completing { try result.get() }, context)
    }
    unsafe try request.send(sessions) { sessions, milliseconds, answer in
      TopicAdministration(sessions, milliseconds: milliseconds).list(
        prefix: prefix, page: { listing.add($0) }, { answer($0, ()) })
    }
  }
}

@c @implementation
public func aloft_topic_set_history(
  _ sessions: OpaquePointer!, _ topic: UnsafePointer<CChar>!,
  _ options: UnsafePointer<aloft_topic_options>!, _ done: aloft_task!,
  _ context: UnsafeMutableRawPointer!
) -> Int32 {
  completing {
    let spec: TopicSpec = unsafe try readTopic(topic, options)
    let given: aloft_topic_options = unsafe try read(options, or: aloft_topic_options())
    let history: TopicConfiguration.History = try validating {
      try TopicSpec.history(events: given.eventsMax, bytes: given.bytesMax, ageMs: given.age_ms)
    }
    unsafe try administer(sessions, done, context) {
      $0.configure(spec, TopicConfiguration(history: history), $1)
    }
  }
}

@c @implementation
public func aloft_topic_set_idle_timeout(
  _ sessions: OpaquePointer!, _ topic: UnsafePointer<CChar>!,
  _ options: UnsafePointer<aloft_topic_options>!, _ milliseconds: UInt32, _ done: aloft_task!,
  _ context: UnsafeMutableRawPointer!
) -> Int32 {
  completing {
    let spec: TopicSpec = unsafe try readTopic(topic, options)
    let change = TopicConfiguration(idleTimeoutMs: milliseconds == .max ? 0 : milliseconds)
    unsafe try administer(sessions, done, context) { $0.configure(spec, change, $1) }
  }
}

@c @implementation
public func aloft_topic_delete(
  _ sessions: OpaquePointer!, _ topic: UnsafePointer<CChar>!, _ done: aloft_task!,
  _ context: UnsafeMutableRawPointer!
) -> Int32 {
  completing {
    let spec: TopicSpec = unsafe try readTopic(topic, nil)
    unsafe try administer(sessions, done, context) { $0.delete(spec, $1) }
  }
}

@c @implementation
public func aloft_topic_end_streams(
  _ sessions: OpaquePointer!, _ topic: UnsafePointer<CChar>!,
  _ options: UnsafePointer<aloft_topic_options>!, _ principal: UnsafePointer<CChar>!,
  _ done: aloft_task!, _ context: UnsafeMutableRawPointer!
) -> Int32 {
  completing {
    let spec: TopicSpec = unsafe try readTopic(topic, options)
    let name: [UInt8] = unsafe try principalName(principal)
    unsafe try administer(sessions, done, context) { topics, answer in
      topics.endStreams(
        of: { name.isEmpty ? .anyone : $0.principal(named: name) }, in: spec, answer)
    }
  }
}
