import AloftEngine
import AloftQueue
import AloftSupervision
import CAloft

// The options of supervisors and their children. 0 means the default.

func readSupervisorOptions(
  _ source: UnsafePointer<aloft_supervisor_options>?
) throws(AloftError) -> SupervisorLimits {
  let given = unsafe try read(source, or: aloft_supervisor_options())
  var options = SupervisorOptions()
  options.strategy = try given.strategy.choice(
    "strategy",
    [ALOFT_ONE_FOR_ONE: .oneForOne, ALOFT_ONE_FOR_ALL: .oneForAll, ALOFT_REST_FOR_ONE: .restForOne])
  try AloftError.check(given.restarts_percent, 0...100_000, "restarts_percent")
  func time(_ given: UInt32, _ usual: Duration) -> Duration {
    // Times that are longer than a limit may be are the same as none.
    given == 0 ? usual : .milliseconds(min(given, UInt32(Int32.max)))
  }
  options.intensity.minimum = min(given.restarts_min.or(options.intensity.minimum), Int(Int32.max))
  if given.restarts_percent != 0 {
    options.intensity.fraction = Double(given.restarts_percent) / 100
  }
  options.intensity.window = time(given.window_ms, options.intensity.window)
  if given.in_a_row_max != 0 { options.intensity.consecutiveMax = Int(given.in_a_row_max) }
  options.backoff.base = time(given.backoff_ms, options.backoff.base)
  options.backoff.most = time(given.backoff_ms_max, options.backoff.most)
  options.backoff.stableAfter = time(given.stable_ms, options.backoff.stableAfter)
  options.inFlightMax = given.in_flight_max.or(options.inFlightMax)
  options.childrenMax = given.children_max.or(options.childrenMax)
  return try options.validated()
}

private func readKind(_ restart: UInt32, _ stop: UInt32) throws(AloftError) -> ChildKind {
  let policy: RestartPolicy = try restart.choice(
    "restart",
    [ALOFT_PERMANENT: .permanent, ALOFT_TRANSIENT: .transient, ALOFT_TEMPORARY: .temporary])
  return ChildKind(policy: policy, stopLimit: stop == 0 ? 5_000 : stop == .max ? 0 : stop)
}

func readWorkerOptions(
  _ source: UnsafePointer<aloft_worker_options>?, _ shared: WorkerCallbacks
) throws(AloftError) -> (WorkerLimits, ChildKind) {
  let given = unsafe try read(source, or: aloft_worker_options())
  var options = WorkerOptions()
  options.mailbox = unsafe try readMailboxOptions(given.mailbox)
  options.messageLimit = unsafe given.message_ms_max.limit()
  options.progressLimit = unsafe given.progress_ms.limit()
  options.redeliveriesMax = unsafe Int(given.redeliveries_max)
  if unsafe shared.app.functions.on_drop != nil {
    options.onDropped = { _, message, error in shared.dropped(message, error) }
  }
  return (try options.validated(), unsafe try readKind(given.restart, given.stop_ms))
}

/// What a process worker is made of.
struct ProcessPlan {
  let program: ProcessProgram
  let limits: ProcessLimits
  let kind: ChildKind

  init(_ source: UnsafePointer<aloft_process_options>?) throws(AloftError) {
    guard let source = unsafe source else { throw .null("options") }
    let given = unsafe try read(source, or: aloft_process_options())
    guard let path = unsafe given.path else { throw .null("options.path") }
    var program = unsafe ProcessProgram(
      String(cString: path), arguments: Self.list(given.arguments), spares: Int(given.spares))
    program.environment = unsafe Self.list(given.environment)
    program.directory = unsafe given.directory.map { unsafe String(cString: $0) }
    var options = ProcessOptions()
    let (waits, signal) = unsafe (given.waits_for_message, given.stop_signal)
    try AloftError.check(waits, 0...1, "waits_for_message")
    options.waitsForFirstMessage = waits == 1
    if signal != 0 { options.stopSignal = Int32(clamping: signal) }
    options.progressLimit = unsafe given.progress_ms.limit()
    let answersNone: UInt32 = unsafe given.owes_no_answers
    try AloftError.check(answersNone, 0...1, "owes_no_answers")
    options.owesAnswers = answersNone == 0
    if let bytes = unsafe given.assignment {
      let count = unsafe given.assignment_length
      guard 0...Int(ChildProcess.frameMax) ~= count else {
        throw AloftError(
          ALOFT_EMSGSIZE,
          "assignment_length \(UInt(bitPattern: count)) is above \(ChildProcess.frameMax)")
      }
      options.assignment = unsafe Array(UnsafeRawBufferPointer(start: bytes, count: count))
    }
    self.program = try program.validated()
    limits = try options.validated()
    kind = unsafe try readKind(given.restart, given.stop_ms)
  }

  private static func list(
    _ words: UnsafePointer<UnsafePointer<CChar>?>?
  ) -> [String] {
    guard let words = unsafe words else { return [] }
    var list: [String] = []
    while let word = unsafe words[list.count] { list.append(unsafe String(cString: word)) }
    return list
  }
}
