import AloftAtomics

/// A leader's findings about its members: which of them run, but can't do their work.
///
/// A disk is compared with the voters' disks, so a fault that all share singles out none. Times
/// are summed up from look to look, so a pause of the leader counts against nobody.
struct Checkup {
  /// The time between two looks.
  static let interval: UInt64 = 100_000_000
  /// A disk hangs after this time, if a majority's disks are four times as fast.
  static let stallMs: UInt64 = 2_000
  /// After this time a node makes no progress, however slow the others are.
  static let stallMaxMs: UInt32 = 5_000

  /// What the leader knows about a member at a look.
  struct Patient {
    var member: Member
    var isVoter: Bool
    /// The leader gets its heartbeats.
    var isHeard: Bool
    /// It answers the leader's heartbeats.
    var answers: Bool
    /// It has applied its own admission.
    var hasArrived: Bool
  }

  private struct Chart {
    var applied: UInt64 = 0
    var hasArrived: Bool = false
    /// How long it has been behind without applying anything, or hasn't answered.
    var idle: UInt64 = 0
    /// How long it hasn't heard a member that the leader hears.
    var cut: UInt64 = 0
  }

  private(set) var reports: [Incarnation: HealthReport] = [:]
  /// Also of members that are down, which then wait before they return.
  private(set) var ailments: [NodeID: Ailment] = [:]
  /// The incarnations that were found to have them.
  private(set) var ailing: Set<Incarnation> = []
  /// Living members that make no progress, whether or not others could do better.
  private(set) var stalled: [NodeID] = []
  private var charts: [Incarnation: Chart] = [:]
  private var lookedAt: UInt64?
  /// The leader's last applied entry at its first look. That may be the index of a snapshot, which
  /// the others never apply.
  private var firstApplied: UInt64?

  mutating func note(_ report: HealthReport, of life: Incarnation) { reports[life] = report }

  func isDue(now: UInt64) -> Bool { lookedAt.map { now >= $0 + Self.interval } ?? true }

  /// - Parameter cutMax: how long two members may be unable to reach each other.
  mutating func look(at patients: [Patient], leader: Incarnation, cutMax: UInt64, now: UInt64) {
    let passed: UInt64 = min(now.saturatingMinus(lookedAt ?? now), 2 * Self.interval)
    lookedAt = now
    let heard: Set<Incarnation> = Set(patients.filter(\.isHeard).map(\.member.incarnation))
    reports = reports.filter { heard.contains($0.key) }
    charts = charts.filter { heard.contains($0.key) }
    let applied: UInt64 = reports[leader]?.progress.applied ?? 0
    firstApplied = firstApplied ?? applied
    let goal: UInt64 = applied == firstApplied ? 0 : applied
    let living: [Patient] = patients.filter { $0.isHeard && $0.member.isAlive }
    let reached: Set<Incarnation> = Set(living.map(\.member.incarnation))
    (ailments, stalled) = ([:], [])
    for patient in patients where patient.isHeard {
      let life: Incarnation = patient.member.incarnation
      let report: HealthReport? = reports[life]
      var chart: Chart = charts[life] ?? Chart()
      let has: UInt64 = report?.progress.applied ?? .max
      // An arrival is progress, which the member's report may show only a tick later.
      let isStill: Bool = has == chart.applied && patient.hasArrived == chart.hasArrived
      let isIdle: Bool = !patient.answers || has < goal && isStill
      let isCut: Bool = life != leader && report?.unheard.contains(where: reached.contains) == true
      (chart.applied, chart.hasArrived) = (has, patient.hasArrived)
      chart.idle = isIdle && patient.member.isAlive ? chart.idle + passed : 0
      chart.cut = isCut ? chart.cut + passed : 0
      charts[life] = chart
      judge(patient, chart, isCut: isCut, among: patients)
    }
    judgePrograms(among: patients)
    // One at a time: its end may settle the others' complaints.
    if living.allSatisfy({ ailments[$0.member.id] == nil }),
      let loser: NodeID = loser(among: living, reached, cutMax: cutMax)
    {
      ailments[loser] = .links
    }
    ailing = Set(patients.filter { ailments[$0.member.id] != nil }.map(\.member.incarnation))
  }

  private mutating func judge(_ patient: Patient, _ chart: Chart, isCut: Bool, among all: [Patient])
  {
    let id: NodeID = patient.member.id
    let stallMs: UInt64 = UInt64(reports[patient.member.incarnation]?.progress.stalledMs ?? 0)
    let idleMs: UInt64 = chart.idle / 1_000_000
    let isLong: Bool = max(stallMs, idleMs) >= Self.stallMaxMs
    if stallMs >= Self.stallMs || isLong, let usualMs: UInt64 = usualMs(without: id, among: all) {
      if stallMs >= max(Self.stallMs, 4 * usualMs) {
        ailments[id] = .disk
      } else if idleMs >= max(UInt64(Self.stallMaxMs), 4 * usualMs),
        patient.hasArrived || !patient.answers
      {
        ailments[id] = .lag
      }
    }
    if patient.member.isAlive {
      if isLong || ailments[id] != nil { stalled.append(id) }
    } else if isCut, ailments[id] == nil {
      ailments[id] = .links
    }
  }

  /// One bad message may hang each node that takes its entity over. So a node whose program is
  /// stuck gives up its slots only while most other nodes are healthy, and none is out for that.
  private mutating func judgePrograms(among all: [Patient]) {
    let running: [Patient] = all.filter { $0.isHeard || $0.member.isAlive }
    let hung: [Member] = running.map(\.member).filter {
      reports[$0.incarnation]?.progress.isProgramHung == true
    }
    let healthy: Int = running.count { patient in
      patient.isHeard && patient.member.isAlive && ailments[patient.member.id] == nil
        && !hung.contains(patient.member)
    }
    var out: [Member] = hung.filter { !$0.isAlive || ailing.contains($0.incarnation) }
    if out.isEmpty, 2 * healthy > running.count - 1 { out = Array(hung.prefix(1)) }
    for member in out where ailments[member.id] == nil { ailments[member.id] = .program }
  }

  /// The time within which a majority's disks write without that node; nil if there is none.
  private func usualMs(without id: NodeID, among all: [Patient]) -> UInt64? {
    let voters: [Patient] = all.filter(\.isVoter)
    let times: [UInt32] = voters.filter { $0.member.id != id && $0.isHeard }
      .map { reports[$0.member.incarnation]?.slowestMs ?? 0 }.sorted()
    return times.count > voters.count / 2 ? UInt64(times[voters.count / 2]) : nil
  }

  /// Of members that can't reach each other, the one that gives up: the one that misses most
  /// others, then one without slots, then one without a vote, then the highest number.
  private func loser(
    among living: [Patient], _ reached: Set<Incarnation>, cutMax: UInt64
  ) -> NodeID? {
    var involved: Set<Incarnation> = []
    for (life, chart) in charts where chart.cut >= cutMax && reached.contains(life) {
      involved.formUnion([life] + (reports[life]?.unheard ?? []))
    }
    func rank(_ patient: Patient) -> (Int, Int, Int, NodeID) {
      let unheard: [Incarnation] = reports[patient.member.incarnation]?.unheard ?? []
      return (
        unheard.count(where: reached.contains), patient.member.takesSlots ? 0 : 1,
        patient.isVoter ? 0 : 1, patient.member.id
      )
    }
    // Only one that notices the fault itself will notice its end.
    let able: [Patient] = living.filter {
      involved.contains($0.member.incarnation) && (charts[$0.member.incarnation]?.cut ?? 0) > 0
    }
    return able.max { rank($0) < rank($1) }?.member.id
  }
}
