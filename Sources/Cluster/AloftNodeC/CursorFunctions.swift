// swift-format-ignore-file: AlwaysUseLowerCamelCase

import AloftC
import AloftEngine
import AloftSession
import AloftTopicStream
public import CAloft

// `aloft_topics.h` is the manual of all of these.

extension aloft_cursor {
  init(_ cursor: TopicCursor) { self.init(epoch: cursor.epoch, number: cursor.number) }
}

extension TopicCursor {
  init(_ cursor: aloft_cursor) { self.init(epoch: cursor.epoch, number: cursor.number) }
}

@c @implementation
public func aloft_cursors_format(
  _ cursors: UnsafePointer<aloft_cursor>!, _ count: UInt32, _ text: UnsafeMutablePointer<CChar>!,
  _ size: Int
) -> Int32 {
  completing {
    guard unsafe cursors != nil else { throw AloftError.null("cursors") }
    try validating { try TopicResponse.check(count: Int(count)) }
    let all: [TopicCursor] = (0..<Int(count)).map { TopicCursor(unsafe cursors[$0]) }
    guard all.allSatisfy({ $0.epoch != 0 }) else {
      throw AloftError(ALOFT_EINVAL, "a cursor has the epoch 0, which no topic has")
    }
    unsafe try copy(StreamCursor(all).description, to: text, size)
  }
}

@c @implementation
public func aloft_cursors_parse(
  _ text: UnsafePointer<CChar>!, _ cursors: UnsafeMutablePointer<aloft_cursor>!, _ capacity: UInt32
) -> Int32 {
  returning {
    guard unsafe cursors != nil else { throw AloftError.null("cursors") }
    let all: [TopicCursor] = StreamCursor(unsafe try givenText(text, "text"))?.cursors ?? []
    guard !all.isEmpty, all.allSatisfy({ $0.epoch != 0 }) else {
      throw AloftError(ALOFT_EINVAL, "text isn't a cursor such as 5f3a-17, or several with dots")
    }
    guard all.count <= capacity else {
      throw AloftError(ALOFT_EMSGSIZE, "text has \(all.count) cursors, but capacity is \(capacity)")
    }
    for (place, cursor) in all.enumerated() { unsafe cursors[place] = aloft_cursor(cursor) }
    return all.count
  }
}
