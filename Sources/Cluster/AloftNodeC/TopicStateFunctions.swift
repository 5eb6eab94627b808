// swift-format-ignore-file: AlwaysUseLowerCamelCase

import AloftC
import AloftCluster
import AloftEngine
import AloftSession
public import CAloft

// `aloft_topics.h` is the manual of all of these.

private func readWrite(_ source: UnsafePointer<aloft_topic_change>?) throws -> TopicWrite {
  let given: aloft_topic_change = unsafe try read(
    required: source, "change", or: aloft_topic_change())
  let isPatch: Bool = unsafe given.fields != nil
  guard unsafe isPatch == (given.state == nil) else {
    throw AloftError(
      ALOFT_EINVAL,
      "a change must have either state or fields; for an event alone use aloft_topic_publish")
  }
  let after: TopicCursor? = unsafe given.unchanged_since.map { TopicCursor(unsafe $0.pointee) }
  let isUpdate: Bool = unsafe given.is_update != 0
  guard after != nil || !isUpdate else {
    throw AloftError(ALOFT_EINVAL, "an update needs unchanged_since: the cursor that was read")
  }
  let change: TopicChange =
    if isPatch {
      TopicChange(.patch(unsafe try readFields(given.fields, given.fields_count)))
    } else {
      TopicChange(state: unsafe try bytes(given.state, given.state_length))
    }
  return unsafe try TopicWrite(
    [bytes(given.event, given.event_length)], key: topicKey(given.key), change: change,
    after: after, isUpdate: isUpdate)
}

@c @implementation
public func aloft_topic_write(
  _ sessions: OpaquePointer!, _ topic: UnsafePointer<CChar>!,
  _ options: UnsafePointer<aloft_topic_options>!, _ change: UnsafePointer<aloft_topic_change>!,
  _ done: aloft_topic_done!, _ context: UnsafeMutableRawPointer!
) -> Int32 {
  completing {
    let spec: TopicSpec = unsafe try readTopic(topic, options)
    let write: TopicWrite = unsafe try readWrite(change)
    unsafe try TopicRequest(done, context).send(sessions) { sessions, milliseconds, answer in
      sessions.topics.publish(write, to: spec, milliseconds: milliseconds, answer)
    }
  }
}

@c @implementation
public func aloft_topic_find_update(
  _ sessions: OpaquePointer!, _ topic: UnsafePointer<CChar>!,
  _ options: UnsafePointer<aloft_topic_options>!, _ key: UnsafePointer<CChar>!,
  _ done: aloft_topic_done!, _ context: UnsafeMutableRawPointer!
) -> Int32 {
  completing {
    let spec: TopicSpec = unsafe try readTopic(topic, options)
    guard let key: [UInt8] = unsafe try topicKey(key) else { throw AloftError.null("key") }
    guard unsafe done != nil else { throw AloftError.null("done") }
    // No topic has the epoch 0, so this writes nothing.
    let never = TopicCursor(epoch: 0, number: 0)
    let write = TopicWrite([[]], key: key, after: never, isUpdate: true)
    unsafe try TopicRequest(done, context).send(sessions) { sessions, milliseconds, answer in
      sessions.topics.publish(write, to: spec, milliseconds: milliseconds) { outcome, cursor in
        outcome.code == .conflict ? answer(SessionOutcome(.done), never) : answer(outcome, cursor)
      }
    }
  }
}

@c @implementation
public func aloft_topic_get(
  _ sessions: OpaquePointer!, _ topic: UnsafePointer<CChar>!,
  _ options: UnsafePointer<aloft_topic_options>!, _ done: aloft_topic_state_done!,
  _ context: UnsafeMutableRawPointer!
) -> Int32 {
  completing {
    let spec: TopicSpec = unsafe try readTopic(topic, options)
    guard let done = unsafe done else { throw AloftError.null("done") }
    let request = TopicRequest<(state: [UInt8], cursor: TopicCursor)> { result in
      switch result {
      case .success(let found):
        unsafe found.state.withUnsafeBytes {
          unsafe done(0, aloft_cursor(found.cursor), $0.baseAddress, $0.count, context)
        }
      case .failure(let failure):
        unsafe done(Int32(failure.report()), aloft_cursor(), nil, 0, context)
      }
    }
    unsafe try request.send(sessions) { sessions, milliseconds, answer in
      sessions.topics.read(spec, milliseconds: milliseconds, answer)
    }
  }
}
