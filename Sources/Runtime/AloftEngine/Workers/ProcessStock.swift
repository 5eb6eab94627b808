import AloftAtomics

/// Processes of one kind: those in use, and spares that run already and wait on their channels, so
/// that whoever is killed has a successor at once. Belongs to one loop.
///
/// Spares are made up in the background, one at a time with a pause between: to start one holds
/// the loop up. When they don't live long, the pauses grow. They are there for as long as a worker
/// uses the stock.
package final class ProcessStock: ChildProcessOwner {
  private let program: ProcessProgram
  private unowned let loop: EventLoop
  private var spares: [ChildProcess] = []
  private var timer: TimerID?
  private var failures = 0
  private var users = 0

  /// Milliseconds from a spare's promotion, or between two starts.
  private static let pause: UInt64 = 5
  private static let pauseMax: UInt64 = 5_000

  init(_ program: ProcessProgram, on loop: EventLoop) {
    self.program = program
    self.loop = loop
  }

  package var spareCount: Int { spares.count }

  /// A worker runs, or will; it says so once, and `leave` when it is down for good.
  func join() {
    users += 1
    refill()
  }

  func leave() {
    users = max(0, users - 1)
    if users == 0 { close() }
  }

  /// A spare, or when there is none a process started now.
  package func take() throws(AloftError) -> ChildProcess {
    if let spare = spares.popLast() {
      spare.owner = nil
      // What it has said by itself, such as that it is ready, is its worker's to hear.
      spare.setHeard(true)
      failures = 0
      refill()
      return spare
    }
    let process = try ChildProcess.start(program, on: loop)
    refill()
    return process
  }

  /// Has the spares made up, beginning in a moment.
  package func refill() {
    guard users > 0, timer == nil, spares.count < program.spares else { return }
    let pause = min(Self.pause << UInt64(min(failures, 20)), Self.pauseMax)
    timer = loop.timers.start(afterMilliseconds: pause) {
      [weak self] in self?.startSpare()
    }
  }

  private func startSpare() {
    timer = nil
    guard users > 0, loop.isRunning, spares.count < program.spares else { return }
    do throws(AloftError) {
      let spare = try ChildProcess.start(program, on: loop)
      spare.owner = self
      spare.setHeard(false)
      spares.append(spare)
    } catch {
      failures += 1
    }
    refill()
  }

  /// Ends the spares.
  package func close() {
    users = 0
    if let timer { loop.timers.cancel(timer) }
    timer = nil
    for spare in spares { spare.endNow() }
    spares = []
  }

  package func received(_ process: ChildProcess, _ bytes: UnsafeRawBufferPointer) {}

  package func writable(_ process: ChildProcess) {}

  package func ended(_ process: ChildProcess, _ end: ProcessEnd) {
    spares.removeAll { $0 === process }
    let lived = loop.driver.now().saturatingMinus(process.since) / nanosecondsPerTick
    failures = lived > 2 * Self.pauseMax ? 1 : failures + 1
    refill()
  }
}

/// The stocks of one supervisor's workers, one for each program. On its loop.
package final class ProcessStocks: @unchecked Sendable {
  // @unchecked: touched on one loop's thread only.
  /// Workers keep them.
  private struct Entry {
    weak var stock: ProcessStock?
  }

  private var entries: [ProcessProgram: Entry] = [:]
  private var pruneAt = 8

  package init() {}

  package func stock(of program: ProcessProgram, on loop: EventLoop) -> ProcessStock {
    if let known = entries[program]?.stock { return known }
    if entries.count >= pruneAt {
      entries = entries.filter { $0.value.stock != nil }
      pruneAt = max(8, 2 * entries.count)
    }
    let stock = ProcessStock(program, on: loop)
    entries[program] = Entry(stock: stock)
    return stock
  }

  package var spareCount: Int { entries.values.reduce(0) { $0 + ($1.stock?.spareCount ?? 0) } }

  /// Ends all spares: the supervisor has ended.
  package func close() {
    for entry in entries.values { entry.stock?.close() }
    entries = [:]
  }
}
