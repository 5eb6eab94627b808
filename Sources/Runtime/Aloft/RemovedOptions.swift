// Has the compiler tell a program that sets one of these what to do.
public import AloftEngine
public import AloftPool

extension Runtime.Options {
  /// Removed.
  @available(*, unavailable, message: "delete it: every shutdown waits for caused work")
  public var awaitsCausedWork: Bool {
    get { true }
    set {}
  }
}

extension PoolOptions {
  /// Removed.
  @available(*, unavailable, message: "delete it: every shutdown waits for unbound leases")
  public var lendsPerRequest: Bool {
    get { true }
    set {}
  }

  /// Removed.
  @available(*, unavailable, message: "delete it: every pool waits for blocking work")
  public var awaitsBlockingWork: Bool {
    get { true }
    set {}
  }
}

extension ProcessOptions {
  /// Removed.
  @available(*, unavailable, message: "delete it: a shutdown waits unless owesAnswers is false")
  public var answerSilence: Duration? {
    get { nil }
    set {}
  }
}
