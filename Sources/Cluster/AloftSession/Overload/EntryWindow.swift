internal import AloftAtomics

/// How many bytes of entries an owner may have in flight. More hide the storage's latency, but
/// beyond that they only wait in the log: there they can't be dropped or passed, and a database's
/// heartbeats wait behind them.
///
/// So the window begins small, and grows while a flight takes little longer than the latency. That
/// latency shows only in small flights, which all owners make at the same time now and then.
struct EntryWindow {
  /// What an owner had in flight when it sent an entry, with that entry.
  struct Load {
    var bytes: Int = 0
    var operations: Int = 0
    /// The window at that time.
    var windowBytes: Int = 0
  }

  /// Each owner may have this much beyond its measure, which evens out their shares.
  private static var stepBytes: Int { 4 << 10 }
  private static var bytesMin: Int { 2 * stepBytes }
  /// So few bytes hardly lengthen a flight.
  private static var smallBytes: Int { 4 * stepBytes }
  private static var slackMaxNs: UInt64 { 250_000_000 }
  /// An owner whose writes wait so long gets the greatest share.
  private static var longNs: UInt64 { 5_000_000_000 }
  /// It accepts so many times the delay of an owner with as many bytes, whose writes don't wait.
  private static var urgencyMax: Double { 4 }
  /// One that refuses writes counts as if they waited so long. More would delay the others.
  private static var refusingNs: UInt64 { longNs / 3 }
  /// Half the time after which a disk may count as hung.
  private static var flightMaxNs: UInt64 { 1_000_000_000 }
  /// A window that wasn't needed for so long says nothing of the storage any more.
  private static var unusedNs: UInt64 { 1_000_000_000 }
  /// Probes begin with such a period of the cluster's clock.
  private static var periodMs: UInt64 { 2_000 }
  private static var periodsPerProbe: UInt64 { 8 }
  /// Enough for the entries that are made already, and two small ones.
  private static var probeFlights: UInt64 { 5 }

  private(set) var bytes: Int
  /// An entry is closed at this size.
  private(set) var entryBytes: Int = 0
  /// For the writes in flight and those of the next entry.
  private(set) var roomBytes: Int = 0
  private var flight: FlightTime = .init()
  private let limits: SessionLimits
  private let entriesMax: Int
  private let firstBytes: Int
  private let isFixed: Bool
  /// By how much a flight may exceed a short latency.
  private let slackNs: UInt64
  private var latencyNs: UInt64?
  /// The last flight, if it was a measure of the latency.
  private var smallFlightNs: UInt64?
  /// It was measured outside a probe, and so perhaps behind the entries of others.
  private var isLatencyInDoubt: Bool = false
  private var usedAt: UInt64 = 0
  private var period: UInt64 = 0
  /// The owner's own operations may keep a probe from succeeding.
  private var probeEndsAt: UInt64?
  private var isProbing: Bool { probeEndsAt != nil }

  /// - Parameter lease: nil for a log. A database has one entry in flight, and backs that lease.
  init(_ limits: SessionLimits, lease: UInt64? = nil, for store: SessionStore) {
    isFixed = store.has(.entriesUnsized) || store.has(.entriesRepeated)
    self.limits = limits
    entriesMax = lease == nil ? limits.entriesInFlightMax : 1
    firstBytes = lease == nil ? 128 << 10 : 32 << 10
    slackNs = min((lease ?? .max) / 4, (limits.writeWaitMaxNs ?? .max) / 5, Self.slackMaxNs)
    bytes = firstBytes
    resize(to: firstBytes)
  }

  private mutating func resize(to wanted: Int) {
    bytes = min(max(isFixed ? .max : wanted, Self.bytesMin), bytesMax)
    // In a log, one entry is written while the next is on its way.
    entryBytes = min(bytes / min(entriesMax, 2), limits.entryBytesMax)
    roomBytes = min(isProbing ? Self.stepBytes / 2 : .max, bytes + entryBytes)
  }

  /// How long an entry usually takes.
  var flightNs: UInt64 { flight.usualNs }

  /// Whether so many bytes may be in flight. At its full size, only the number of entries counts.
  func admits(_ inFlight: Int) -> Bool { inFlight <= bytes || bytes == bytesMax }

  private var bytesMax: Int { entriesMax * limits.entryBytesMax }

  /// Time has passed.
  mutating func tick(now: UInt64) {
    if bytes > firstBytes, now > usedAt + Self.unusedNs + 2 * flight.usualNs {
      resize(to: firstBytes)
    }
  }

  /// An entry is stored.
  /// - Parameters:
  ///   - queuedNs: how long the owner's writes wait for room.
  ///   - isRefusing: whether refusals keep that wait short, which mustn't cost the owner its share.
  mutating func note(
    flightNs: UInt64, under load: Load, queuedNs: UInt64, isRefusing: Bool, clusterNowMs: UInt64,
    now: UInt64
  ) {
    flight.note(flightNs)
    let isUsed: Bool = queuedNs > 0 || 2 * load.bytes >= bytes
    if isUsed { usedAt = now }
    if now > probeEndsAt ?? .max { probeEndsAt = nil }
    let isNewPeriod: Bool = exchange(&period, with: clusterNowMs / Self.periodMs) + 1 == period
    if isNewPeriod, isLatencyInDoubt || period % Self.periodsPerProbe == 0, isUsed,
      latencyNs ?? 0 > slackNs / 2
    {
      probeEndsAt = now + Self.probeFlights * flightNs
    }
    let latencyNs: UInt64 = latency(after: flightNs, under: load, isUsed: isUsed)
    self.latencyNs = latencyNs
    let waitNs: UInt64 = min(max(queuedNs, isRefusing ? Self.refusingNs : 0), Self.longNs)
    let targetNs: UInt64 = target(for: latencyNs, slackNs: slack(under: load, waitNs: waitNs))
    guard flightNs <= targetNs else {
      // One slow flight may be a pause, and a light load isn't the cause of any.
      guard flight.usualNs > targetNs, !isProbing else { return resize(to: bytes) }
      guard isUsed else { return resize(to: min(bytes, firstBytes)) }
      let fitting = Int(UInt64(load.bytes) * targetNs / flight.usualNs)
      return resize(to: max(fitting, min(bytes, load.windowBytes / 2)) + Self.stepBytes)
    }
    // With a long latency, doubling would take seconds. One in doubt may be others' queue.
    let growth: Int = isLatencyInDoubt ? 1 : latencyNs > slackNs / 2 ? 4 : 2
    let most: Int = growth * max(load.bytes, queuedNs > 0 ? load.windowBytes : 0)
    // One quick flight may only have passed between those of other owners.
    let delayNs: UInt64 = max(1, flight.slowNs - latencyNs)
    let fitting: UInt64 = UInt64(load.bytes) * (targetNs - latencyNs) / delayNs
    // Two syncs say nothing against more bytes, and writes that have waited long need them soon.
    let isSlowLog: Bool = entriesMax > 1 && latencyNs > slackNs / 2
    let hurries: Bool = isSlowLog && flightNs <= 2 * latencyNs && queuedNs > Self.flightMaxNs
    resize(to: max(bytes, min(hurries ? most : Int(clamping: fitting), most) + Self.stepBytes))
  }

  /// The delay that this owner accepts. All owners see the same one, so whichever accepted more
  /// would take the whole storage. The slack therefore falls with the root of the bytes in flight,
  /// which evens the shares out.
  ///
  /// It rises with the wait in this owner's queue. With equal shares, a closed loop would gather at
  /// the busiest owner, and wait there several times as long.
  private func slack(under load: Load, waitNs: UInt64) -> UInt64 {
    let urgency: Double = 1 + (Self.urgencyMax - 1) * Double(waitNs) / Double(Self.longNs)
    let scale: Double = (Double(firstBytes / 4 * 3) / Double(max(1, load.bytes))).squareRoot()
    let usualNs = Double(min(slackNs / 2, Self.slackMaxNs / 4))
    return min(slackNs, UInt64(usualNs * urgency * scale))
  }

  /// An entry may have to wait for a sync that is under way, before it gets its own.
  private func target(for latencyNs: UInt64, slackNs: UInt64) -> UInt64 {
    let wantedNs: UInt64 = latencyNs + max(slackNs, latencyNs / 2 * 3)
    return max(min(wantedNs, Self.flightMaxNs), latencyNs / 4 * 5)
  }

  /// The shortest flight so far. Two small ones in a row replace it, in a probe or if the window
  /// can't shrink any further. Others may only have waited behind other owners' entries.
  private mutating func latency(after flightNs: UInt64, under load: Load, isUsed: Bool) -> UInt64 {
    let shortestNs: UInt64 = min(latencyNs ?? .max, flightNs)
    let isSmall: Bool = load.bytes <= (isProbing ? Self.bytesMin : Self.smallBytes)
    let isStuck: Bool =
      isUsed && bytes <= max(Self.smallBytes, load.bytes)
      && flightNs > target(for: shortestNs, slackNs: slackNs) / 3 * 4
    guard isSmall || load.operations <= 2, isProbing || isStuck else {
      smallFlightNs = nil
      return shortestNs
    }
    // The flight of a large write is partly that of its bytes, which a heartbeat has to wait for.
    let measuredNs: UInt64 = isSmall || entriesMax > 1 ? flightNs : flightNs / 2
    guard let formerNs: UInt64 = smallFlightNs.take() else {
      smallFlightNs = measuredNs
      return shortestNs
    }
    isLatencyInDoubt = probeEndsAt.take() == nil
    return min(formerNs, measuredNs)
  }
}
