public import AloftAtomics

/// Options of a supervisor.
public struct SupervisorOptions: Sendable {
  /// Which other children are restarted when one has failed.
  public enum Strategy: UInt8, Hashable, Sendable {
    /// None.
    case oneForOne
    /// All: they are stopped, the last one first, and started, the first one first.
    case oneForAll
    /// Those that were started after it.
    case restForOne
  }

  /// The limit for restarts: more than `max(minimum, fraction x children)` of them within `window`,
  /// both ends included, are too many. The supervisor then stops its children and fails itself.
  ///
  /// Unlike in Erlang, the limit scales with the number of children. With a fixed limit, an
  /// accident that affects a thousand of a hundred thousand children ends the supervisor, or the
  /// limit is so high that a child which always fails is never noticed. Here the back-off slows
  /// such a child down, and `consecutiveMax`, if set, ends the attempts.
  ///
  /// The restart of a handler that has finished a message doesn't count: that handler is stable.
  public struct Intensity: Hashable, Sendable {
    /// This number of restarts is always allowed.
    public var minimum: Int
    /// The number of restarts allowed for each child: 0.25 is one for every four.
    public var fraction: Double
    /// The period in which restarts are counted.
    public var window: Duration
    /// Maximum consecutive restarts of a child that never became stable in between, by finishing a
    /// message or by running for `Backoff.stableAfter`. Nil for no limit.
    public var consecutiveMax: Int?

    /// By default 16 restarts for each child within five seconds, which is more than a child can
    /// reach with the default back-off. So an upstream may be gone for a minute without ending the
    /// supervisor, unless `consecutiveMax` is set. A lower limit needs both `minimum` and
    /// `fraction`, because the larger counts. A supervisor refuses a lower `minimum` alone.
    public init(
      minimum: Int = 16, fraction: Double = 16, window: Duration = .seconds(5),
      consecutiveMax: Int? = nil
    ) {
      self.minimum = minimum
      self.fraction = fraction
      self.window = window
      self.consecutiveMax = consecutiveMax
    }

    /// Refuses a lowered `minimum` that the default `fraction` would leave without effect.
    func checkEffect() throws(AloftError) {
      let usual = Intensity()
      guard minimum < usual.minimum, fraction == usual.fraction else { return }
      throw AloftError(
        .invalidOption,
        "intensity.minimum of \(minimum) has no effect while intensity.fraction allows "
          + "\(usual.minimum) restarts for each child: lower that, too")
    }
  }

  /// How long a child that keeps failing waits before a restart: not at all the first time, then
  /// `base`, doubled each time up to `most`. Each wait is shortened by up to a half, at random.
  public struct Backoff: Hashable, Sendable {
    /// The wait after the second consecutive failure.
    public var base: Duration
    /// The longest wait.
    public var most: Duration
    /// A child that has run for this long counts as stable again. A worker's handler is also stable
    /// once it has finished a message, so occasional bad messages cause no pause.
    public var stableAfter: Duration

    /// From 10 ms to 5 s; stable again after 10 s.
    public init(
      base: Duration = .milliseconds(10), most: Duration = .seconds(5),
      stableAfter: Duration = .seconds(10)
    ) {
      self.base = base
      self.most = most
      self.stableAfter = stableAfter
    }
  }

  /// Which other children are restarted when one has failed.
  public var strategy: Strategy
  /// The limit for restarts.
  public var intensity: Intensity
  /// How long a child that keeps failing waits before a restart.
  public var backoff = Backoff()
  /// Maximum number of children that start, or stop, at the same time. With 1 the order is strict:
  /// the next child begins when the previous one has finished.
  public var inFlightMax = 1
  /// Maximum number of children; adding one more throws `childLimit`.
  public var childrenMax = 1 << 20
  /// Called for each event, on the supervisor's loop. See also `Supervisor.events`.
  public var onEvent: (@Sendable (SupervisorEvent) -> Void)?

  /// Options with this strategy and intensity.
  public init(strategy: Strategy = .oneForOne, intensity: Intensity = .init()) {
    self.strategy = strategy
    self.intensity = intensity
  }

  /// The same in the form that the logic uses.
  /// - Throws: `invalidOption`.
  package func validated() throws(AloftError) -> SupervisorLimits {
    var limits = SupervisorLimits()
    limits.strategy = strategy
    try AloftError.check(intensity.minimum, 0...Int(Int32.max), "intensity.minimum")
    try AloftError.check(intensity.fraction, 0...1_000, "intensity.fraction")
    try intensity.checkEffect()
    try AloftError.check(
      intensity.consecutiveMax ?? 1, 1...255, "intensity.consecutiveMax")
    limits.intensity = RestartIntensity(
      minimum: UInt32(intensity.minimum),
      millionths: UInt32((intensity.fraction * 1_000_000).rounded()),
      window: try intensity.window.milliseconds("intensity.window"),
      consecutiveMax: UInt8(intensity.consecutiveMax ?? 0))
    limits.backoff = RestartBackoff(
      base: try backoff.base.milliseconds("backoff.base"),
      most: try backoff.most.milliseconds("backoff.most"),
      stableAfter: try backoff.stableAfter.milliseconds("backoff.stableAfter"))
    try AloftError.check(inFlightMax, 1...Int.max, "inFlightMax")
    try AloftError.check(childrenMax, 1...(1 << 24), "childrenMax")
    (limits.inFlightMax, limits.childrenMax) = (inFlightMax, childrenMax)
    return limits
  }
}

/// An event of a supervisor.
public enum SupervisorEvent: Sendable {
  /// A child has failed, and is restarted after a while, alone or with others.
  case restarting(child: String?, error: (any Error)?, after: Duration)
  /// A child has started.
  case started(child: String?)
  /// The supervisor has ended; `error` is the reason, or nil if that was requested.
  case ended(error: AloftError?)

  /// Whether it is the last one.
  package var isEnd: Bool { if case .ended = self { true } else { false } }
}
