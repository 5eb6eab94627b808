import AloftCluster
import AloftEngine
import AloftNodeSim
import AloftSession
import Testing

/// A payment that flushes before it calls a provider, and what becomes of it if it doesn't return.
struct EntityFlushStories {
  /// What makes the payment's handler run.
  enum Cause: CaseIterable { case message, alarm, call }
  /// How its first run ends.
  enum Mishap: CaseIterable { case thrown, timeLimit, crash, restart }

  /// The entity `pay` notes `b` and tells `log` of it, flushes, and notes `e` at its end.
  private final class Payment: @unchecked Sendable {
    // @unchecked: the simulator has one thread.
    let scene: EntityScene
    var forms: [EntityFlush]
    var hasChanges: Bool = true
    var isProviderDown: Bool = true
    var hangs: Bool = false
    /// By run.
    private(set) var resumptions: [Bool] = []
    private(set) var refusals: [EntityError.Code] = []
    /// The runs that have come as far as the provider.
    private(set) var attempts: Int = 0

    init(_ forms: [EntityFlush], store: NodeSimOptions.Standby? = nil) throws {
      self.forms = forms
      scene = try EntityScene(store: store)
      scene.options.timeLimit = .seconds(20)
      scene.host { [unowned self] step, worker, _ in
        #expect(throws: Never.self) { try perform(step, worker) }
      }
    }

    func begin(by cause: Cause) {
      switch cause {
      case .message: scene.ask("order", "send")
      case .alarm: scene.ask("pay", "arm")
      case .call: scene.call("pay", Array("charge".utf8), key: "k", withinMs: 30_000)
      }
      #expect(scene.run(ms: 3_000) { attempts > 0 })
    }

    private func perform(_ step: EntityStep, _ worker: EntityWorker) throws {
      switch step {
      case .stop: break
      case .call(Array("send".utf8)):
        try send("charge", to: "pay", worker)
        try send("+", to: "pay", worker)
      case .call(Array("arm".utf8)): try worker.setAlarm(afterMs: 0)
      case .call(Array("+".utf8)):
        #expect(!worker.isResuming)
        try worker.save(worker.state + "+".utf8)
      default:
        resumptions.append(worker.isResuming)
        if worker.isResuming { return flush([], worker) }
        if hasChanges {
          try worker.save(worker.state + "b".utf8)
          try send("+", to: "log", worker)
          if case .alarm = step { try worker.setAlarm(afterMs: 3_600_000) }
        }
        return flush(forms[...], worker)
      }
      worker.finish(.success([]))
    }

    private func send(_ text: String, to name: String, _ worker: EntityWorker) throws {
      let receiver = try EntityName(kind: "k", name: name)
      try worker.send(OutgoingMessage(to: receiver, Array(text.utf8), delayMs: 0))
    }

    private func flush(_ left: ArraySlice<EntityFlush>, _ worker: EntityWorker) {
      guard let form: EntityFlush = left.first else { return charge(worker) }
      do {
        try worker.flush(form) { [self] _ in flush(left.dropFirst(), worker) }
      } catch {
        refusals.append(error.code)
        charge(worker)
      }
    }

    private func charge(_ worker: EntityWorker) {
      attempts += 1
      guard isProviderDown else {
        try? worker.save(worker.state + "e".utf8)
        return worker.finish(.success([]))
      }
      if !hangs { worker.finish(.failure(EntityError(.thrown, "the provider is down"))) }
    }
  }

  @Test(
    "A resumable flush has its work finished once, and an ending one has it given up",
    arguments: Cause.allCases, Mishap.allCases)
  func interrupted(cause: Cause, mishap: Mishap) throws {
    for form in [EntityFlush.resumable, .ending] {
      let payment = try Payment([form])
      let scene: EntityScene = payment.scene
      payment.hangs = mishap != .thrown
      payment.begin(by: cause)
      payment.isProviderDown = false
      if mishap == .crash { scene.restart() }
      if mishap == .restart { scene.restartInOrder(scene.sim.hosts[0]) }
      scene.run(ms: mishap == .timeLimit ? 25_000 : 10_000)
      let resumes: Bool = form == .resumable
      if cause == .call { #expect(scene.repeatCall() == (resumes ? "" : "uncertain")) }
      #expect(payment.resumptions == (resumes ? [false, true] : [false]))
      let expected: String = (resumes ? "be" : "b") + (cause == .message ? "+" : "")
      #expect(try scene.text(of: "pay") == expected && scene.text(of: "log") == "+")
      #expect(try scene.describe("pay")?.senderCount == 0 && scene.describe("order") == nil)
      #expect(try (scene.describe("pay")?.alarmIn != nil) == (cause == .alarm && !resumes))
      scene.end()
    }
  }

  @Test(
    "It resumes after many failures, other work and a restart, also if it has flushed no change",
    arguments: Cause.allCases, [nil, NodeSimOptions.Standby.synchronous])
  func longOutage(cause: Cause, store: NodeSimOptions.Standby?) throws {
    let payment = try Payment([.resumable], store: store)
    let scene: EntityScene = payment.scene
    payment.hasChanges = false
    payment.begin(by: cause)
    scene.run(ms: 10_000)
    // More keys than the record keeps.
    for number in 0..<(cause == .call ? 300 : 1) { scene.ask("pay", "+", key: "\(number)") }
    scene.restart()
    payment.isProviderDown = false
    scene.run(ms: 15_000)
    if cause == .call { #expect(scene.repeatCall() == "") }
    #expect(payment.resumptions.first == false && !payment.resumptions.dropFirst().contains(false))
    #expect(try scene.text(of: "pay").filter { $0 != "+" } == "e")
    #expect(try scene.describe("pay")?.senderCount == 0)
    scene.end()
  }

  @Test("An ending flush is the last word, also without a change", arguments: Cause.allCases)
  func severalFlushes(cause: Cause) throws {
    let payment = try Payment([.resumable, .resumable, .ending, .ending, .resumable])
    payment.hasChanges = false
    payment.begin(by: cause)
    payment.scene.run(ms: 10_000)
    if cause == .call { #expect(payment.scene.repeatCall() == "uncertain") }
    #expect(payment.resumptions == [false] && payment.refusals == [.invalid])
    #expect(try payment.scene.list() == (cause == .message ? ["pay"] : []))
    payment.scene.end()
  }

  @Test("The next alarm is stored when a resumable handler returns")
  func nextAlarm() throws {
    let payment = try Payment([.resumable])
    payment.isProviderDown = false
    payment.begin(by: .alarm)
    payment.scene.run(ms: 5_000)
    let stored: EntityDescription = try #require(try payment.scene.describe("pay"))
    #expect(payment.resumptions == [false] && stored.alarmIn != nil && stored.senderCount == 0)
    payment.scene.end()
  }

  @Test("An alarm that is set anew, or after a removal, doesn't resume", arguments: [false, true])
  func replacedAlarm(removes: Bool) throws {
    let payment = try Payment([.resumable])
    payment.begin(by: .alarm)
    payment.isProviderDown = false
    if removes { try payment.scene.remove("pay") }
    payment.scene.ask("pay", "arm")
    payment.scene.run(ms: 5_000)
    #expect(payment.resumptions == [false, false])
    payment.scene.end()
  }
}

extension EntityScene {
  /// Repeats the payment's call. The first attempt may have died with its node, unanswered.
  fileprivate func repeatCall() -> String {
    forgetOpenCalls()
    return ask("pay", "charge", key: "k")
  }
}
