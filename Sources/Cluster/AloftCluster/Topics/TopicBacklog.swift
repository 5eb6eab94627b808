/// Lets a node work on some hundred topics at a time, while requests for further ones wait in
/// order. So no turn of the loop gets the answers, or walks the queues, of a hundred thousand.
final class TopicBacklog {
  /// A place among the topics that are worked on.
  struct Ticket {
    fileprivate let period: UInt64
  }

  private struct Job {
    let deadline: UInt64
    /// Gets false in the place of its turn when it is overdue. Nil after that.
    var run: ((_ isInTime: Bool) -> Void)?
  }

  private static let activeMax: Int = 512
  /// A topic that takes longer, as when its owner has died, doesn't keep the others waiting.
  private static let periodNs: UInt64 = 100_000_000
  private static let startedAtATime: Int = 32
  private static let checkedPerTick: Int = 2_048
  private static let chunkLength: Int = 256

  /// The requests that wait.
  private(set) var count: Int = 0

  private let scheduler: SessionScheduler
  /// In chunks, so that neither growing nor shrinking copies them all. None is empty.
  private var chunks: [ArraySlice<Job>] = []
  private var nextChecked: Int = 0
  /// The tickets of this period that haven't been returned.
  private var active: Int = 0
  private var period: UInt64 = 0
  private var isScheduled: Bool = false

  init(_ scheduler: SessionScheduler) { self.scheduler = scheduler }

  /// Whether a request may begin now, without overtaking one.
  var hasRoom: Bool { chunks.isEmpty && active < Self.activeMax || scheduler.hasStopped }

  func add(deadline: UInt64, _ run: @escaping (_ isInTime: Bool) -> Void) {
    if chunks.last?.endIndex ?? Self.chunkLength == Self.chunkLength { chunks.append([]) }
    chunks[chunks.count - 1].append(Job(deadline: deadline, run: run))
    count += 1
    schedule()
  }

  func takeTicket() -> Ticket {
    active += 1
    return Ticket(period: period)
  }

  func giveBack(_ ticket: Ticket) {
    if ticket.period == period { active -= 1 }
    schedule()
  }

  func tick(now: UInt64) {
    if now / Self.periodNs != period { (period, active) = (now / Self.periodNs, 0) }
    var overdue: [(Bool) -> Void] = []
    for _ in 0..<min(chunks.count, Self.checkedPerTick / Self.chunkLength) {
      nextChecked = (nextChecked + 1) % chunks.count
      for index in chunks[nextChecked].indices where chunks[nextChecked][index].deadline <= now {
        if let run = chunks[nextChecked][index].run.take() { overdue.append(run) }
      }
    }
    for run in overdue { run(false) }
    schedule()
  }

  /// The node has ended.
  func stop() {
    count = 0
    for job in exchange(&chunks, with: []).joined() { job.run?(false) }
  }

  private func schedule() {
    guard !chunks.isEmpty, active < Self.activeMax, !exchange(&isScheduled, with: true) else {
      return
    }
    scheduler.after(milliseconds: 0) { [self] in
      for _ in 0..<Self.startedAtATime where !chunks.isEmpty && active < Self.activeMax {
        let job: Job = chunks[0].removeFirst()
        count -= 1
        if chunks[0].isEmpty { chunks.removeFirst() }
        job.run?(scheduler.now() < job.deadline)
      }
      isScheduled = false
      schedule()
    }
  }
}
