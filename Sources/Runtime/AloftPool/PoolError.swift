/// An error of a pool. Its text contains the relevant numbers.
public struct PoolError: Error, Hashable, Sendable, CustomStringConvertible {
  /// The kind of an error. Later versions may add some, so switch with a `default`.
  public struct Code: Hashable, Sendable {
    let value: UInt8

    /// The maximum number of requests wait for a lease.
    public static let queueFull = Code(value: 1)
    /// No resource was free in time.
    public static let timedOut = Code(value: 2)
    /// Nothing is open, and `failuresMax` attempts in a row have failed on each upstream. A request
    /// learns that at the end of its wait, or at once if the circuit breaker's options are set.
    public static let upstreamDown = Code(value: 3)
    /// The pool is draining or drained, or the runtime has ended.
    public static let closed = Code(value: 4)
    /// There is no such lease: it was returned before, taken back, or never existed.
    public static let staleLease = Code(value: 5)
    /// An option is outside its range.
    public static let invalidOption = Code(value: 6)
    /// This process has 4,095 pools, the most that are possible.
    public static let poolLimit = Code(value: 7)
    /// The calling task holds all of the pool's resources itself, and so would wait for itself.
    /// Detected for `withLease` within `withLease`, in pools of up to 8 resources: in larger ones
    /// the check would double the cost of each lease.
    public static let nestedLease = Code(value: 8)
    /// The program has reported what became of a resource, and nobody waits for that.
    package static let staleReport = Code(value: 9)
  }

  /// The kind of the error, to switch over.
  public let code: Code
  /// The error as one sentence.
  public let message: String
  /// With `upstreamDown` and `timedOut`: the error of the last attempt to open a resource, if it
  /// failed. The message describes it.
  public let cause: (any Error)?

  public var description: String { message }

  package init(_ code: Code, _ message: String, cause: (any Error)? = nil) {
    self.code = code
    self.message = cause.map { "\(message); the last attempt to open one failed: \($0)" } ?? message
    self.cause = cause
  }

  public static func == (a: PoolError, b: PoolError) -> Bool {
    a.code == b.code && a.message == b.message
  }

  public func hash(into hasher: inout Hasher) {
    hasher.combine(code)
    hasher.combine(message)
  }

  /// - Parameters:
  ///   - cause: the error of the last attempt to open a resource.
  ///   - own: the number of leases that the waiting task holds itself.
  package init(_ refusal: PoolRefusal, cause: (any Error)? = nil, own: Int = 0) {
    switch refusal {
    case .queueFull(let waiting, let max):
      self.init(
        .queueFull,
        "\(waiting) requests wait for a lease of this pool; waitersMax is \(max)")
    case .timedOut(let waited):
      let nested = own == 0 ? "" : "; the waiting task itself holds \(own)"
      self.init(
        .timedOut, "no resource of the pool was free for \(waited / 1_000) us\(nested)",
        cause: cause)
    case .upstreamDown(let failures, let retryIn):
      self.init(
        .upstreamDown,
        """
        the pool has nothing open: \(failures) attempts in a row have failed, the next one is due \
        in \(retryIn / 1_000_000) ms
        """, cause: cause)
    case .closed, .cancelled: self.init(.closed, "the pool is closed")
    }
  }

  /// An option outside its range: "`name` must be `range`, not `value`".
  static func option(_ name: String, _ value: some Any, _ range: String) -> PoolError {
    PoolError(.invalidOption, "\(name) must be \(range), not \(value)")
  }

  package static func nested(_ count: Int) -> PoolError {
    PoolError(
      .nestedLease,
      """
      the task that asks for a lease holds all \(count) of the pool's resources itself: end one \
      lease before, or make the pool larger than one task needs
      """)
  }

  package static func stale(_ lease: UInt64) -> PoolError {
    PoolError(
      .staleLease,
      "lease \(String(lease, radix: 16)) isn't valid in this pool: it was returned before"
    )
  }
}
