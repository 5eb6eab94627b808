import Aloft
import AloftClientCore
import AloftEngine
import AloftSession
import AloftSessionClient
import Dispatch
import Synchronization
import Testing

/// A client whose loop stops until `goOn`: when it has lost its node, and again before it reads the
/// next node's answers to its subscriptions.
final class HeldClient: @unchecked Sendable {
  // @unchecked: `core` is used on its loop alone.
  private let timesOut: Bool
  private let core: SessionClientCore
  private let mayGoOn = DispatchSemaphore(value: 0)
  private let holdCount: Atomic<Int> = .init(0)
  private let hasAnswer: Atomic<Bool> = .init(false)

  /// How often its loop has stopped.
  var holds: Int { holdCount.load(ordering: .acquiring) }
  var isAttached: Bool { hasAnswer.load(ordering: .acquiring) }

  /// If it `timesOut`, it doesn't stop the second time, but reads those answers too late.
  init(_ options: SessionClientOptions, on loop: Aloft.EventLoop, timesOut: Bool) throws {
    self.timesOut = timesOut
    let token: ClientToken = try #require(ClientToken(text: options.token))
    var inner = ClientOptions(addresses: options.addresses, token: token)
    (inner.silenceMs, inner.connectMs) = (20_000, 10_000)
    core = try SessionClientCore(inner, on: loop.engineLoop)
    core.loop.executeUnrefused { [self] in
      core.onState = { [self] in became($0) }
      core.start()
    }
  }

  func subscribe(
    _ session: String, told: @escaping @Sendable (UInt64, [UInt8]) -> Void,
    ended: @escaping @Sendable (SessionCode) -> Void
  ) {
    core.loop.executeUnrefused { [self] in
      _ = ClientAccess(core).attach(
        session, from: 0, countsAsUse: true, milliseconds: 60_000,
        { [self] outcome, _ in hasAnswer.store(outcome.isDone, ordering: .releasing) },
        told: told, ended: ended)
    }
  }

  func goOn() { mayGoOn.signal() }

  private func became(_ state: ClientState) {
    switch state {
    case .resuming where holds == 0: hold()
    case .connected where holds == 1 && timesOut: readLate()
    // This request is sent together with the subscriptions, and answered before them.
    case .connected where holds == 1:
      ClientAccess(core).newID(name: [1], isLocal: false, milliseconds: 60_000) { [self] _, _ in
        hold()
      }
    default: break
    }
  }

  /// An attempt to resume is given up after 10,050 ms, and the next one begins 500 ms later.
  private func readLate() {
    let found: Any? = core.connection.flatMap { Mirror(reflecting: $0).descendant("id") }
    guard let id = found as? ConnectionID else {
      Issue.record("the connection has no ID")
      return
    }
    core.loop.reader.pause(id)
    _ = core.loop.timers.start(afterMilliseconds: 10_200) { [self] in core.loop.reader.resume(id) }
  }

  private func hold() {
    holdCount.add(1, ordering: .releasing)
    _ = mayGoOn.wait(timeout: .now() + 120)
  }
}
