import AloftEngine
import AloftMembership
import AloftSystem

/// Finds out whether a process listens at an address, by a new connection on which nothing is sent.
///
/// An established connection isn't an answer yet: the listener of a process that is ending may
/// accept it, and drop it a moment later. A living process sends something, or at least keeps the
/// connection.
final class Probe: ConnectionHandler, @unchecked Sendable {
  // @unchecked: used on the home loop only.
  private let loop: EventLoop
  private let address: SocketAddress
  private let answer: (Probe, ProbeResult) -> Void
  private var connection: ConnectionID?
  private var attempts: UInt64 = 0
  private var timer: TimerID?
  private var hasEnded = false

  /// The number of dropped connections after which the result is unknown: 28 ms.
  private static let attemptsMax: UInt64 = 8
  /// A process that keeps a connection for this time is alive.
  private static let patienceMilliseconds: UInt64 = 20

  /// `answer` is called once, unless `end` was called before.
  init(
    _ loop: EventLoop, _ address: SocketAddress,
    _ answer: @escaping (Probe, ProbeResult) -> Void
  ) {
    self.loop = loop
    self.address = address
    self.answer = answer
    var settings = ConnectionSettings()
    settings.connectTimeout = 500
    super.init(settings: settings)
  }

  func begin() {
    do throws(AloftError) {
      connection = try loop.connections.connect(to: address, handler: self)
    } catch {
      finish(error.errno == ECONNREFUSED ? .refused : .unknown)
    }
  }

  func end() {
    hasEnded = true
    if let timer { loop.timers.cancel(timer) }
    timer = nil
    if let connection { loop.connections.reset(connection) }
    connection = nil
  }

  private func finish(_ result: ProbeResult) {
    if hasEnded { return }
    end()
    answer(self, result)
  }

  private func wait(_ milliseconds: UInt64, _ body: @escaping () -> Void) {
    timer = loop.timers.start(afterMilliseconds: milliseconds) { [weak self] in
      self?.timer = nil
      body()
    }
  }

  override func opened(_ id: ConnectionID) {
    wait(Self.patienceMilliseconds) { [weak self] in self?.finish(.accepted) }
  }

  override func received(_ id: ConnectionID, _ bytes: UnsafeRawBufferPointer) { finish(.accepted) }

  override func ended(_ id: ConnectionID) { loop.connections.reset(id) }

  override func closed(_ id: ConnectionID, _ reason: CloseReason) {
    if hasEnded { return }
    connection = nil
    if let timer { loop.timers.cancel(timer) }
    timer = nil
    if case .system(let errno) = reason, errno == ECONNREFUSED { return finish(.refused) }
    if case .connectTimeout = reason { return finish(.unknown) }
    attempts += 1
    guard attempts < Self.attemptsMax else { return finish(.unknown) }
    if attempts == 1 { return begin() }
    wait(attempts - 1) { [weak self] in self?.begin() }
  }
}
