public import AloftAtomics
internal import AloftEngine

/// The task that waits for the next element of a `LoopStream`.
@safe @usableFromInline
package enum StreamReader<Element: Sendable> {
  /// It has asked from another thread, by a job that the loop's end may release.
  case remote(Reply<Element?>)
  /// It has asked on the stream's loop.
  case local(UnsafeContinuation<Element?, any Error>)

  /// Must be called once.
  @inlinable @inline(__always)
  package func complete(_ result: Result<Element?, any Error>) {
    switch self {
    case .remote(let reply): reply.complete(result)
    case .local(let task): unsafe task.resume(with: result)
    }
  }
}

/// Elements that arrive on one event loop, for one reader at a time. The stream answers its reader
/// before the loop ends. All requirements but `noteCancellation` are used on the loop.
@usableFromInline
package protocol LoopStream: AnyObject, Sendable {
  associatedtype Element: Sendable

  /// Counts the waits, so that a cancellation that comes late doesn't end the next one.
  var waitCount: UInt32 { get set }
  /// Completes the reader, now or later.
  func wait(_ reader: StreamReader<Element>)
  /// Forgets the reader, whose task is cancelled. Returns nil if it has been completed.
  func withdrawReader() -> StreamReader<Element>?
  /// Called on any thread, from within the cancellation of a task that waits.
  func noteCancellation()
  /// Called in the reader's task before a read throws, which it may delay.
  func willThrow(_ error: any Error, on loop: EventLoop) async
}

/// The task can't wait on the loop after all. It has just been cancelled, or it has moved to its
/// actor's executor.
@usableFromInline
struct NotParked: Error {
  @usableFromInline init() {}
}

extension EventLoop {
  /// Whether the calling task runs on this loop, and may begin a wait there without a job.
  @usableFromInline
  package var mayParkTask: Bool { isCurrent && core.isRunning && !CurrentTask.isCancelled }
}

extension LoopStream {
  @usableFromInline
  package func willThrow(_ error: any Error, on loop: EventLoop) async {}

  /// Waits for the next element; nil at the end. The loop alone decides whether an element or a
  /// cancellation came first, so a cancelled task takes none.
  @inlinable @inline(__always)
  nonisolated(nonsending) package func read(on loop: EventLoop) async throws -> Element? {
    guard loop.mayParkTask else { return try await readByJob(on: loop) }
    waitCount &+= 1
    let number: UInt32 = waitCount
    do {
      return unsafe try await suspend { task in
        guard loop.isCurrent, waitCount == number, !CurrentTask.isCancelled else {
          return unsafe task.resume(throwing: NotParked())
        }
        wait(unsafe .local(task))
      } onCancel: {
        cancelWait(number, on: loop)
      }
    } catch {
      return try await recover(from: error, on: loop)
    }
  }

  @usableFromInline
  func recover(from error: any Error, on loop: EventLoop) async throws -> Element? {
    if error is NotParked { return try await readByJob(on: loop) }
    await willThrow(error, on: loop)
    throw error
  }

  @usableFromInline
  func cancelWait(_ number: UInt32, on loop: EventLoop) {
    noteCancellation()
    loop.core.executeUnrefused { [self] in
      if waitCount == number { withdrawReader()?.complete(.failure(CancellationError())) }
    }
  }

  @usableFromInline
  func readByJob(on loop: EventLoop) async throws -> Element? {
    do {
      return try await loop.reply { reply in
        self.waitCount &+= 1
        self.wait(.remote(reply))
      } cancelled: { _ in
        _ = self.withdrawReader()
      } interrupted: {
        self.noteCancellation()
      }
    } catch {
      await willThrow(error, on: loop)
      throw error
    }
  }
}
