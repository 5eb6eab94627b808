package import AloftAtomics
import AloftSystem

/// An attempt to connect, and whoever waits for its outcome; then the real handler takes over.
///
/// A host's name is looked up first, for each connection, and its addresses are tried as RFC 8305
/// describes: IPv6 and IPv4 by turns, the next one as soon as one has failed or a quarter of a
/// second has passed. The first that opens is the connection.
package final class ConnectingHandler: ConnectionHandler, @unchecked Sendable {
  // @unchecked: what changes is used on the connection's loop alone.
  private let address: SocketAddress
  private let local: SocketAddress?
  private let next: ConnectionHandler
  private let hosts: HostNames
  private var loop: EventLoop?
  private var reply: Reply<ConnectionID>?
  /// The same while the name is looked up. Only a timer holds it then, and lets go of it when the
  /// loop ends, by which whoever waits hears of the end.
  private weak var replyLater: Reply<ConnectionID>?
  /// Addresses that are still to be tried.
  private var left: [SocketAddress] = []
  /// Attempts that are under way.
  private var attempts: [(id: ConnectionID, address: SocketAddress)] = []
  private var failures: [AloftError] = []
  private var nextAttempt: TimerID?
  private var deadline: TimerID?
  /// While the name is looked up.
  private var lookUp: HostNames.Request?
  private var isCancelled = false

  /// RFC 8305, 8: the delay that it recommends.
  private static let attemptDelay: UInt64 = 250

  package init(
    to address: SocketAddress, from local: SocketAddress?, then next: ConnectionHandler,
    hosts: HostNames = .shared
  ) {
    self.hosts = hosts
    self.address = address
    self.local = local
    self.next = next
    super.init(settings: next.settings)
    security = next.security
  }

  /// Once, on `loop`.
  package func begin(on loop: EventLoop, _ reply: Reply<ConnectionID>) {
    guard !isCancelled else { return reply.complete(.failure(CancellationError())) }
    self.loop = loop
    guard address.isName, HostNames.problem(of: address.host) == nil else {
      self.reply = reply
      left = [address]
      return tryNext()
    }
    replyLater = reply
    let limit = settings.connectTimeout
    deadline = loop.timers.start(afterMilliseconds: limit == 0 ? .max : UInt64(limit)) {
      [weak self, reply] in
      guard let self else { return }
      deadline = nil
      self.reply = reply
      guard lookUp != nil else { return finish(.failure(failure(.connectTimeout, of: address))) }
      let text: String =
        "connect to \(address): the look-up of the host's name took longer than \(limit) ms"
      finish(.failure(AloftError(.system, errno: ETIMEDOUT, text)))
    }
    lookUp = hosts.find(address, on: loop) { [weak self] in self?.found($0) }
  }

  /// On the same loop, at any time: gives up what isn't connected yet.
  package func cancel(on loop: EventLoop) {
    isCancelled = true
    if reply == nil { reply = replyLater }
    finish(.failure(CancellationError()))
  }

  // MARK: Addresses

  private func found(_ answer: HostNames.Answer) {
    lookUp = nil
    guard let waiting = replyLater else { return }
    reply = waiting
    switch answer {
    case .found(let addresses):
      left = Self.byTurns(addresses)
      tryNext()
    case .failed(let reason) where reason.isTemporary:
      let text: String = "connect to \(address): the look-up of the host's name failed: \(reason)"
      finish(.failure(AloftError(.system, errno: EAGAIN, text)))
    case .failed(let reason):
      finish(
        .failure(
          AloftError(
            .invalidAddress, "connect to \(address): no address is known for the host: \(reason)")))
    }
  }

  /// Begins with the system's first choice, and then changes between the two families (RFC 8305,
  /// 4).
  package static func byTurns(_ addresses: [SocketAddress]) -> [SocketAddress] {
    func isSix(_ address: SocketAddress) -> Bool { address.host.utf8.contains(UInt8(ascii: ":")) }
    guard let first = addresses.first else { return [] }
    let like = addresses.filter { isSix($0) == isSix(first) }
    let unlike = addresses.filter { isSix($0) != isSix(first) }
    return (0..<max(like.count, unlike.count)).flatMap { place in
      [like, unlike].compactMap { place < $0.count ? $0[place] : nil }
    }
  }

  private func tryNext() {
    guard let loop, reply != nil else { return }
    if let nextAttempt { loop.timers.cancel(nextAttempt) }
    nextAttempt = nil
    while !left.isEmpty {
      let one = left.removeFirst()
      do throws(AloftError) {
        let id = try loop.connections.connect(to: one, from: local, host: host, handler: self)
        attempts.append((id, one))
        if left.isEmpty { return }
        nextAttempt = loop.timers.start(afterMilliseconds: Self.attemptDelay) { [weak self] in
          self?.nextAttempt = nil
          self?.tryNext()
        }
        return
      } catch {
        failures.append(error)
      }
    }
    if attempts.isEmpty { finish(.failure(outcome)) }
  }

  /// For the peer's certificate.
  private var host: String? { if case .ip(let host, _) = address { host } else { nil } }

  /// The first answer ends everything else.
  private func finish(_ result: Result<ConnectionID, any Error>) {
    guard let reply, let loop else { return }
    self.reply = nil
    replyLater = nil
    if let lookUp { hosts.withdraw(lookUp) }
    lookUp = nil
    for timer in [nextAttempt, deadline] { if let timer { loop.timers.cancel(timer) } }
    (nextAttempt, deadline, left) = (nil, nil, [])
    for attempt in attempts { loop.connections.reset(attempt.id) }
    attempts = []
    reply.complete(result)
  }

  // MARK: Events

  override package func opened(_ id: ConnectionID) {
    guard let loop, reply != nil, let place = attempts.firstIndex(where: { $0.id == id }) else {
      EventLoop.owner(of: id)?.connections.reset(id)
      return
    }
    attempts.remove(at: place)
    loop.connections.setHandler(id, next)
    next.opened(id)
    finish(.success(id))
  }

  override package func closed(_ id: ConnectionID, _ reason: CloseReason) {
    guard let place = attempts.firstIndex(where: { $0.id == id }) else { return }
    let problem = loop?.records.channel(of: id)?.problem
    failures.append(failure(reason, problem, of: attempts.remove(at: place).address))
    tryNext()
  }

  /// What all that was tried has come to.
  private var outcome: AloftError {
    guard let last = failures.last, failures.count > 1 else {
      return failures.last ?? AloftError(.closed, "connect to \(address): nothing was tried")
    }
    let all = failures.map(\.message).joined(separator: "; ")
    return AloftError(last.code, errno: last.errno, "connect to \(address): \(all)")
  }

  private func failure(
    _ reason: CloseReason, _ problem: String? = nil, of address: SocketAddress
  ) -> AloftError {
    switch reason {
    case .system(let errno):
      AloftError(
        .system, errno: errno, "connect to \(address): \(problem ?? describeErrno(errno))")
    case .connectTimeout:
      AloftError(
        .system, errno: 110,
        "connect to \(address): no answer for \(settings.connectTimeout) ms")
    default:
      AloftError(.closed, "connect to \(address): the runtime has been shut down")
    }
  }
}
