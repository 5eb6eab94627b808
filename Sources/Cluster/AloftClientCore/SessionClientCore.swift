package import AloftEngine
import AloftLinks
package import AloftSession
import AloftSystem

/// A client of a cluster's sessions: it has one connection to any node, and replaces it when it is
/// lost.
///
/// Unanswered requests are repeated at the next node, in the same order and with the same key, so
/// that a write takes effect once. Each caller gets an answer within its time limit: done, not
/// done, or unknown.
///
/// Used on its loop only, where all callbacks are called.
@safe
@usableFromInline
package final class SessionClientCore: @unchecked Sendable {
  // @unchecked: for closures that go to the loop; it is used there only.
  package let loop: EventLoop
  package let options: ClientOptions
  /// Whether the token has a prefix, so that each request has to name its principal.
  let hasPrefix: Bool
  package private(set) var state = ClientState.connecting
  package var onState: ((ClientState) -> Void)?
  /// For a ``Witness``: gets the members that each pong names.
  var onPong: ((LivingMembers?) -> Void)?
  package internal(set) var statistics = SessionClientStatistics()
  package let tls: ClientTLS?
  package var connection: ClientConnection?
  /// In the order of the calls.
  package var requests: [UInt32: ClientRequest] = [:]
  var order: [UInt32] = []
  /// The writes of each session, and the number of them that wait for others.
  var turns: [String: ClientTurns] = [:]
  var heldCount = 0
  /// For the writes that wait for the cluster's storage, and for all other requests.
  let writeWindow: SendWindow
  let readWindow: SendWindow
  let overload: Overload = .init()
  var bytesOnTheirWay = 0
  var isPumping = false
  /// Nil only with a seeded fault.
  var refusalBudget: RefusalBudget?
  /// Requests that this client has refused, and that no node has counted yet.
  var refusalsUnreported: UInt64 = 0
  /// Of writes.
  var flight = FlightTime()
  /// The last entry of the log that some node is known to have applied.
  var knownIndex: UInt64 = 0
  package var subscriptions: [UInt32: ClientSubscription] = [:]
  private var numbers: UInt32 = 0
  private var hasWrapped = false
  private var routes: ClientRoutes
  private let hosts: HostNames
  /// The number of names that are being resolved.
  private var lookUps = 0
  /// Addresses that failed one after the other, and the number of them that refused the client.
  private var failures = 0
  private var refusals = 0
  private var timeouts = 0
  /// The last problem, for the message of a time-out.
  package private(set) var lastProblem: String?
  private var retryTimer: TimerID?
  var keptWitness: KeptWitness?
  /// Its place in the window of `tls`.
  private enum Place { case none, waiting, taken }
  private var place = Place.none
  private var beatTimer: TimerID?
  private var beatAt: UInt64 = 0
  private var isEnding = false
  /// The greatest version of any answer: reads don't return older states.
  package internal(set) var token: UInt64 = 0

  package init(
    _ options: ClientOptions, on loop: EventLoop, hosts: HostNames = .shared,
    faults: Set<SessionFault> = []
  ) throws(ClientError) {
    var options = options
    options.silenceMs = max(options.silenceMs, ClientOptions.silenceMsMin)
    self.options = options
    hasPrefix = options.token.isPrefix
    self.loop = loop
    self.hosts = hosts
    refusalBudget = faults.contains(.refusalsUnpaced) ? nil : RefusalBudget()
    writeWindow = SendWindow(of: .writes(.anyone), overload)
    readWindow =
      faults.contains(.windowShared) ? writeWindow : SendWindow(of: .reads(.anyone), overload)
    routes = ClientRoutes(options.addresses, isShuffled: true, random: loop.machine.randomWord)
    guard !options.addresses.isEmpty else {
      throw ClientError("a client needs the address of at least one node")
    }
    guard let authorities = options.authorities else {
      tls = nil
      return
    }
    do throws(LinkError) {
      tls = try ClientTLSContexts.shared.find(trusting: authorities, on: loop)
    } catch {
      throw ClientError(error.description)
    }
  }

  /// Connects, and reconnects until `close`.
  package func start() {
    guard connection == nil, case .connecting = state else { return }
    // The loop drops its timers when it ends. Nothing else would notify the callers that wait here.
    let life = LoopLife { [weak self] in self?.close() }
    beatTimer = loop.timers.start(
      afterMilliseconds: UInt64(beatMs), period: beatMs
    ) { [weak self] in withExtendedLifetime(life) { self?.beat() } }
    lookUp()
    dial()
  }

  /// Ends the client. Waiting requests are answered.
  package func close() { end(.closed) }

  @usableFromInline package var isOver: Bool {
    switch state {
    case .closed, .failed: true
    default: false
    }
  }

  private func become(_ state: ClientState) {
    if self.state == state { return }
    self.state = state
    onState?(state)
  }

  private func end(_ state: ClientState) {
    guard !isOver, !isEnding else { return }
    isEnding = true
    for timer in [retryTimer, beatTimer] {
      if let timer { loop.timers.cancel(timer) }
    }
    (retryTimer, beatTimer) = (nil, nil)
    keptWitness.take()?.release()
    let last = connection
    connection = nil
    if refusalsUnreported > 0, last?.isUp == true { last?.report() }
    last?.close()
    become(state)
    if place == .waiting { tls?.window.gaveUp() }
    leaveWindow(isServed: nil)
    for number in order { requests[number].map { giveUp($0) } }
    let waiting = turns.values.flatMap(\.waiting.all)
    turns = [:]
    for request in waiting where !request.isOver { giveUp(request) }
    let attached = subscriptions.values
    subscriptions = [:]
    for subscription in attached where !subscription.isOver {
      subscription.isOver = true
      subscription.ended(.notAccepting)
    }
    onState = nil
  }

  // MARK: Connections

  /// Those that it tries, with the host names resolved.
  var addresses: [SocketAddress] { routes.all }

  /// Resolves host names; meanwhile the known addresses are tried.
  private func lookUp() {
    guard lookUps == 0 else { return }
    let names = routes.names
    lookUps = names.count
    for (place, address) in names {
      hosts.find(address, on: loop) { [weak self] answer in
        self?.found(answer, address, at: place)
      }
    }
  }

  private func found(_ answer: HostNames.Answer, _ address: SocketAddress, at place: Int) {
    if isOver { return }
    lookUps -= 1
    switch answer {
    case .found(let addresses): routes.found(addresses, at: place)
    // The addresses that were known may still be valid.
    case .failed(let why): lastProblem = "\(address): \(why)"
    }
    guard connection == nil, retryTimer == nil else { return }
    if !routes.all.isEmpty { dial() } else if lookUps == 0 { failed(nil) }
  }

  private func dial() {
    retryTimer = nil
    guard !isOver, connection == nil, place == .none else { return }
    guard let tls else { return connect() }
    place = .waiting
    tls.window.enter(self)
  }

  private func leaveWindow(isServed: Bool?) {
    guard place == .taken else { return }
    place = .none
    tls?.window.leave(isServed: isServed)
  }

  /// Connects to the next address. An encrypted client has a place in its window.
  func connect() {
    if tls != nil { place = .taken }
    guard let address = routes.nextAddress() else {
      leaveWindow(isServed: nil)
      if lookUps == 0 { lookUp() }
      return
    }
    guard tls != nil || options.plaintextOffLoopback || LinkTable.isLoopback(address) else {
      lastProblem = "\(address): \(ClientRefusal.plaintext.sentence)"
      return failed(.plaintext)
    }
    // A node to which many clients connect at once serves all of them if they don't give up and try
    // again.
    let patience = UInt64(options.connectMs) << UInt64(min(timeouts / routes.all.count, 3))
    let made = ClientConnection(self, address, connectMs: UInt32(clamping: patience))
    connection = made
    if let problem = made.begin() {
      connection = nil
      lastProblem = problem
      leaveWindow(isServed: nil)
      failed(nil)
    }
  }

  /// An attempt has failed, or a connection has ended: the next address is tried, at once if it
  /// wasn't tried just before.
  private func failed(_ reason: ClientRefusal?) {
    let count = max(1, routes.all.count)
    switch reason {
    case .badToken, .expired, .plaintext:
      // One node's clock may be wrong, or its keys outdated. Only when all nodes have refused the
      // client, one after the other and more than once, it gives up.
      refusals += 1
      if refusals >= max(3, 2 * count) { return end(.failed(reason ?? .badToken)) }
    default: refusals = 0
    }
    failures += 1
    if reason == .timedOut { timeouts += 1 }
    let round = failures / count
    var wait: UInt64 = 0
    if failures % count == 0 || round > 3 {
      let whole = UInt64(options.backoffMinMs) << UInt64(min(round, 16))
      var bounded = min(whole, UInt64(options.backoffMaxMs))
      // There will hardly be room in a moment.
      if reason == .tooMany { bounded = UInt64(options.backoffMaxMs) << UInt64(min(round, 4)) }
      // Half of it is random, so that many clients don't return at the same time.
      wait = bounded / 2 + loop.machine.randomWord() % (bounded / 2 + 1)
      lookUp()
    }
    retryTimer = loop.timers.start(
      afterMilliseconds: wait
    ) { [weak self] in self?.dial() }
  }

  func connected(_ connection: ClientConnection, node: UInt8, appliedIndex: UInt64) {
    guard connection === self.connection else { return }
    knownIndex = max(knownIndex, appliedIndex)
    (failures, refusals, timeouts) = (0, 0, 0)
    lastProblem = nil
    leaveWindow(isServed: true)
    statistics.connections += 1
    overload.waitMaxNs = connection.writeWaitMaxNs
    become(.connected(connection.address, node: node))
    guard connection === self.connection else { return }
    for number in order { requests[number].map { window(of: $0).append(number) } }
    pump()
    for subscription in subscriptions.values { attach(subscription) }
  }

  /// The connection has ended; `reason` is nil if it was simply lost.
  func disconnected(_ connection: ClientConnection, _ reason: ClientRefusal?, _ problem: String) {
    guard connection === self.connection else { return }
    self.connection = nil
    lastProblem = "\(connection.address): \(problem)"
    let isLate = reason == .timedOut || reason == .notReady || reason == .tooMany
    leaveWindow(isServed: isLate ? false : nil)
    // The host may have another address by now.
    if connection.isUp { lookUp() }
    for request in requests.values {
      if request.wasSent { request.isRepeated = true }
      request.isSent = false
    }
    refusalsUnreported += connection.refusalsUnconfirmed
    bytesOnTheirWay = 0
    writeWindow.reset()
    readWindow.reset()
    for request in requests.values where request.isForOneNode {
      unsafe finish(request, SessionOutcome(.notAccepting), .init(start: nil, count: 0))
    }
    for subscription in subscriptions.values where requests[subscription.number] == nil {
      subscription.isAttached = false
    }
    if case .connected = state { become(.resuming) }
    failed(reason)
  }

  /// Leaves a node without waiting for it, and goes on at the next one.
  func abandon(_ connection: ClientConnection, _ problem: String) {
    connection.abandon()
    disconnected(connection, nil, problem)
  }

  private var beatMs: UInt32 { max(1, options.silenceMs / 4) }

  /// Called four times in the time that a node may be silent.
  private func beat() {
    let now = loop.machine.now()
    defer { beatAt = now }
    guard let connection, connection.isUp else { return }
    // If the process was stopped for a while, what has arrived meanwhile is read first.
    if now > beatAt + UInt64(options.silenceMs) * 1_000_000 { connection.heard(now) }
    if connection.isSilent(now, for: options.silenceMs, bytes: bytesOnTheirWay) {
      return abandon(connection, "the node was silent for too long")
    }
    connection.watchOutput(for: options.silenceMs, bytes: bytesOnTheirWay)
    connection.ping()
  }

  // MARK: Numbers

  /// An unused number: attachments keep theirs for a long time.
  func newNumber() -> UInt32 {
    func isTaken(_ number: UInt32) -> Bool {
      requests[number] != nil || subscriptions[number] != nil
    }
    repeat {
      numbers &+= 1
      if numbers == 0 { hasWrapped = true }
    } while numbers == 0 || hasWrapped && isTaken(numbers)
    return numbers
  }

  /// The time in that many milliseconds.
  func deadline(_ milliseconds: UInt32) -> UInt64 {
    loop.machine.now() + UInt64(milliseconds) * 1_000_000
  }
}

/// The reason why a client can't be made.
package struct ClientError: Error, Hashable, Sendable, CustomStringConvertible {
  package let description: String
  init(_ description: String) { self.description = description }
}

/// Lives as long as a loop, because one of its timers refers to it.
private final class LoopLife {
  private let ended: () -> Void
  init(_ ended: @escaping () -> Void) { self.ended = ended }
  deinit { ended() }
}
