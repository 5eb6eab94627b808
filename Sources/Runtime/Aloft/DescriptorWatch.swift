public import AloftAtomics
public import AloftEngine

/// A watch of a descriptor that the program owns, such as the socket of a database's library.
///
/// Aloft never reads, changes or closes the descriptor. The program may close it at any time, and
/// then updates or cancels the watch. The watch lasts until it is cancelled or its loop ends,
/// whether or not this value is kept. All calls must be made on that loop's thread.
public struct DescriptorWatch: Hashable, Sendable {
  fileprivate let id: DescriptorWatches.ID
  fileprivate let loop: EventLoop

  /// Watches for other events or another descriptor, or rests if `events` is empty. Call it after
  /// each call that may have replaced the descriptor, even if its number is the same. A descriptor
  /// that is ready is still reported in this turn, however often its watch is updated.
  /// - Throws: as ``EventLoop/watch(descriptor:for:_:)``, and `closed` after ``cancel()``.
  public func update(descriptor: Int32, for events: DescriptorEvents) throws(AloftError) {
    guard try table("update")?.update(id, to: descriptor, for: events) == true else {
      throw AloftError(.closed, "the watch was cancelled, or its event loop has ended")
    }
  }

  /// Ends the watch, whose body isn't called any more. Returns false if it had ended before.
  @discardableResult
  public func cancel() -> Bool { table("cancel")?.cancel(id) ?? false }

  private func table(_ call: StaticString) -> DescriptorWatches? {
    if loop.isCurrent { return loop.core.descriptorWatches }
    if loop.core.hasEnded { return nil }
    LoopCheck.trap("DescriptorWatch.\(call)")
  }
}

extension EventLoop {
  /// Calls `body` in each turn in which `descriptor` is ready for some of `events`, with those.
  /// Must be called on the loop's thread.
  /// - Throws: `system` with `EBADF` for a descriptor that isn't open, with `EPERM` for a file, and
  ///   with `EEXIST` for one that this loop watches already; `closed` when the loop has ended.
  @discardableResult
  public func watch(
    descriptor: Int32, for events: DescriptorEvents,
    _ body: @escaping (DescriptorWatch, DescriptorEvents) -> Void
  ) throws(AloftError) -> DescriptorWatch {
    if core.hasEnded { throw .runtimeClosed }
    if !isCurrent { LoopCheck.trap("EventLoop.watch") }
    let id: DescriptorWatches.ID = try core.descriptorWatches.start(descriptor, for: events) {
      body(DescriptorWatch(id: $0, loop: self), $1)
    }
    return DescriptorWatch(id: id, loop: self)
  }

  /// Suspends until `descriptor` is ready for some of `events`, and returns those. May be called on
  /// any thread, by one task at a time for each descriptor.
  /// - Throws: `timedOut` after `limit`, `CancellationError`, and the errors of
  ///   ``watch(descriptor:for:_:)``.
  @discardableResult
  public func ready(
    descriptor: Int32, for events: DescriptorEvents, within limit: Duration = .seconds(30)
  ) async throws -> DescriptorEvents {
    let wait = ReadinessWait()
    return try await reply { reply in
      do {
        wait.watch = try watch(descriptor: descriptor, for: events) { _, ready in
          wait.end()
          reply.complete(.success(ready))
        }
        // The loop's end releases its timers, and so tells the task.
        let deadline = Promise<Void>(ended: ()) {
          if !core.isRunning { reply.complete(.failure(AloftError.runtimeClosed)) }
        }
        wait.timer = try schedule(after: limit) {
          deadline.withdraw()
          wait.end()
          let error = AloftError(.timedOut, "descriptor \(descriptor) wasn't ready for \(limit)")
          reply.complete(.failure(error))
        }
      } catch {
        wait.end()
        reply.complete(.failure(error))
      }
    } cancelled: { _ in
      wait.end()
    }
  }
}

/// What a suspended task has on the loop. Used on the loop's thread only.
private final class ReadinessWait {
  var watch: DescriptorWatch?
  var timer: LoopTimer?

  func end() {
    watch?.cancel()
    timer?.cancel()
  }
}
