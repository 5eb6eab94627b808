import Aloft

/// What is known of others who may answer a WebSocket besides its task. Used on the socket's loop.
///
/// When a shutdown ends `messages`, the task returns. That cancels its child tasks, and lets its
/// `defer` blocks cancel or unregister other work. So the end is delayed while somebody else may
/// answer, by the same signs as `TaskCompany` uses for plain connections.
struct WebSocketCompany {
  /// The address of the socket's task.
  private(set) var root: UInt = 0
  /// Observes the `AsyncWebSocket` while the task, which holds one reference, is running.
  private var references: ReferenceProbe?
  /// False from a read, or a send of another task, until the socket's task sends.
  private var isAnswered: Bool = true

  /// Called first in the socket's task.
  mutating func begin(_ socket: AsyncWebSocket, root: UInt) {
    self.root = root
    references = ReferenceProbe(socket)
  }

  /// Called before the task releases its reference.
  mutating func end() { references = nil }

  @inline(__always)
  mutating func noteRead() { isAnswered = false }

  @inline(__always)
  mutating func noteSend(by task: UInt) { isAnswered = task == root }

  /// Whether the `AsyncWebSocket` has a second reference, as in another task or an actor.
  var isShared: Bool { references?.isShared ?? false }

  /// Whether the task has left the last word to somebody else who is able to send.
  /// - Parameter hasHandle: the program has a handle that any thread may send to.
  func mayAnswer(hasHandle: Bool) -> Bool { !isAnswered && (hasHandle || isShared) }
}
