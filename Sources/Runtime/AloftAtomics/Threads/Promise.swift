import AloftSystem
public import Synchronization

/// A value that is owed to one receiver, which gets exactly one: the first that ``complete(_:)`` is
/// called with, or `ended` if the promise is released without.
///
/// A closure that was handed to an event loop is released when the loop ends, and the promise with
/// it, so its receiver never waits for a loop that runs nothing any more. That takes a promise that
/// nobody else holds: not the receiver, and nothing that outlives the loop.
///
/// Any thread may complete it, and several may try. The receiver is called on the thread that
/// completes or releases it.
@safe
public final class Promise<Value>: @unchecked Sendable {
  // @unchecked: `receiver` belongs to the thread that turned `isOver`, and then to `deinit`. A
  // value stays on the thread that gives it, unless a task waits: only `Sendable` ones are for
  // tasks.
  @usableFromInline
  @safe enum Receiver {
    case task(UnsafeContinuation<Value, Never>)
    case function((Value) -> Void)
    case none
  }

  @usableFromInline var receiver: Receiver
  @usableFromInline let ended: () -> Value
  @usableFromInline let isOver = Atomic<Bool>(false)

  /// - Parameter ended: evaluated only if nobody completes the promise.
  @inlinable
  public init(ended: @autoclosure @escaping () -> Value, _ receive: @escaping (Value) -> Void) {
    receiver = .function(receive)
    self.ended = ended
  }

  @inlinable
  init(ended: @escaping () -> Value, _ continuation: UnsafeContinuation<Value, Never>) {
    receiver = unsafe .task(continuation)
    self.ended = ended
  }

  @inlinable
  deinit { if !isCompleted { complete(ended()) } }

  /// The receiver has its value, or was let go.
  @inlinable
  public var isCompleted: Bool { isOver.load(ordering: .acquiring) }

  /// Gives the receiver its value. Only the first call of all has an effect.
  @inlinable
  public func complete(_ value: Value) {
    guard let receiver = takeReceiver() else { return }
    switch receiver {
    case .task(let continuation):
      nonisolated(unsafe) let value = value
      unsafe continuation.resume(returning: value)
    case .function(let receive): receive(value)
    case .none: break
    }
  }

  /// Lets a function go without a value: what was to complete the promise never began, and the
  /// caller has been told so in another way.
  public func withdraw() { _ = takeReceiver() }

  @inlinable
  func takeReceiver() -> Receiver? {
    guard !isOver.exchange(true, ordering: .acquiringAndReleasing) else { return nil }
    defer { receiver = .none }
    return receiver
  }
}

extension Promise where Value: Sendable {
  /// Suspends the task until the promise that `body` gets is completed or released.
  ///
  /// ```swift
  /// let count = await Promise.value(ended: 0) { promise in
  ///   loop.executeUnrefused { promise.complete(loop.connections.count) }
  /// }
  /// ```
  @inlinable
  public static func value(
    isolation: isolated (any Actor)? = #isolation, ended: @autoclosure @escaping () -> Value,
    _ body: (Promise<Value>) -> Void
  ) async -> Value {
    defer { CurrentTask.acquireResumption() }
    return unsafe await withUnsafeContinuation { continuation in
      body(unsafe Promise(ended: ended, continuation))
    }
  }
}

extension Promise {
  /// Blocks the thread until the promise that `body` gets is completed or released. Must not be
  /// called on an event loop.
  package static func wait(ended: Value, _ body: (Promise<Value>) -> Void) -> Value {
    let future = Future<Value>()
    body(Promise(ended: ended) { future.set($0) })
    return future.wait()
  }
}

/// A promise whose receiver gets a value or an error.
public typealias Reply<Success> = Promise<Result<Success, any Error>>
