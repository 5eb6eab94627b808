/// The low bits of an *item*, which is one word of work in a loop's inbox or job queue.
package enum ItemTag {
  /// A retained `JobBox`.
  static var job: UInt { 0 }
  /// A Swift concurrency job of an actor.
  package static var executor: UInt { 1 }
  /// An accepted descriptor and its listener: see `Acceptor.distribute`.
  static var descriptor: UInt { 2 }
  /// A reference to a message's block.
  static var message: UInt { 3 }
  /// A Swift concurrency job of a task that prefers the loop.
  package static var task: UInt { 4 }
  /// A retained `JobBox` that runs even if the loop has ended.
  static var sureJob: UInt { 5 }
  /// A retained `Parcel`, which is one message for many targets.
  static var parcel: UInt { 6 }
  /// A `MessagePacket`, which holds copies of small messages.
  static var packet: UInt { 7 }
  static var mask: UInt { 7 }
}

/// A closure that a loop runs.
final class JobBox {
  let body: () -> Void
  /// The mailboxes first handle the messages that arrived before this job.
  let followsMessages: Bool

  private init(followsMessages: Bool, _ body: @escaping () -> Void) {
    (self.followsMessages, self.body) = (followsMessages, body)
  }

  /// Returns an item that holds the only reference to a new job, until `take` gets it.
  @inline(__always)
  static func makeItem(followsMessages: Bool = false, _ body: @escaping () -> Void) -> UInt {
    let job = unsafe Unmanaged.passRetained(JobBox(followsMessages: followsMessages, body))
    return unsafe UInt(bitPattern: job.toOpaque())
  }

  static func take(_ item: UInt) -> JobBox {
    let pointer = unsafe UnsafeRawPointer(bitPattern: item & ~ItemTag.mask).unsafelyUnwrapped
    return unsafe Unmanaged<JobBox>.fromOpaque(pointer).takeRetainedValue()
  }
}
