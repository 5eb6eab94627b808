package import AloftEngine
import AloftSystem

/// An address to which the table keeps a link.
struct Dial {
  let address: SocketAddress
  /// Attempts since the last one that led to a link.
  var attempts: UInt32 = 0
  var timer: TimerID?
  var isUnderWay = false
  /// The name of the node that was found there.
  var peerName: String?
}

/// Listening, and dialling with repetitions.
extension LinkTable {
  /// Listens, and returns the address that was bound. `listener` is an unused number of the loop's
  /// listeners.
  package func listen(
    on address: SocketAddress, listener: UInt16
  ) throws(AloftError) -> SocketAddress {
    var request = ListenRequest(
      index: listener, address: address, backlog: 128, first: true, handOver: false)
    request.isUrgent = true
    let bound = try loop.acceptor.listen(request, handler: handler)
    listeners.append(listener)
    return bound
  }

  /// Keeps a link to the node at this address: dials at once, and again after each failure and each
  /// end of the link, with back-off. Dialling one's own address does no harm.
  package func connect(to address: SocketAddress) {
    guard !isStopped, !dials.values.contains(where: { $0.address == address }) else { return }
    dialsBegun += 1
    dials[dialsBegun] = Dial(address: address)
    dial(dialsBegun)
  }

  /// Stops dialling this address. A link that is up stays up.
  package func disconnect(from address: SocketAddress) {
    for (number, dial) in dials where dial.address == address { forgetDial(number) }
  }

  func forgetDial(_ number: UInt32) {
    if let dial = dials.removeValue(forKey: number) { forgetTimer(dial) }
  }

  func forgetTimer(_ dial: Dial) {
    if let timer = dial.timer { loop.timers.cancel(timer) }
  }

  private func dial(_ number: UInt32) {
    guard var dial = dials[number], !dial.isUnderWay else { return }
    dial.timer = nil
    if let name = dial.peerName, let peer = byName[name], peer.isUp {
      dials[number] = dial
      return
    }
    dial.isUnderWay = true
    dials[number] = dial
    if !begin(to: dial.address, channel: .data, dial: number, peer: nil) { dialFailed(number) }
  }

  /// The attempt failed: another one follows.
  func dialFailed(_ number: UInt32) {
    guard dials[number] != nil, !isStopped else { return }
    dials[number]?.isUnderWay = false
    let attempts = dials[number]?.attempts ?? 0
    dials[number]?.attempts = min(attempts + 1, 16)
    dials[number]?.timer = startTimer(after: backoff(attempts)) { self.dial(number) }
  }

  /// Works also when a program has used up its timers, because links must not depend on that.
  func startTimer(
    after milliseconds: UInt64, period: UInt32 = 0, _ action: @escaping () -> Void
  ) -> TimerID? {
    loop.timers.start(
      afterMilliseconds: milliseconds, period: period, action)
  }

  /// Half of it is random, so that nodes which have lost each other don't dial at the same time
  /// again and again.
  func backoff(_ attempts: UInt32) -> UInt64 {
    let whole = min(UInt64(options.backoffMin) << UInt64(attempts), UInt64(options.backoffMax))
    return max(1, whole / 2 + randomWord() % (whole / 2 + 1))
  }

  /// The link to a peer has ended: the dials that led to it begin again.
  func redial(_ peer: LinkPeer) {
    for (number, dial) in dials where dial.peerName == peer.name && !dial.isUnderWay {
      forgetTimer(dial)
      dialFailed(number)
    }
  }

  /// A link is up: its dial has succeeded.
  func dialSucceeded(_ number: UInt32, name: String) {
    dials[number]?.isUnderWay = false
    dials[number]?.attempts = 0
    dials[number]?.peerName = name
  }

  /// Starts a connection; returns false when that isn't possible.
  func begin(
    to address: SocketAddress, channel: Hello.Channel, dial: UInt32, peer: LinkPeer?
  ) -> Bool {
    guard isAllowed(address) else {
      refuse(address, .plaintext)
      return false
    }
    guard let id = try? loop.connections.connect(to: address, handler: handler)
    else { return false }
    let connection = LinkConnection(
      id, role: .dialler, channel: channel, address: address, dial: dial, lengthMax: lengthMax)
    connection.peer = peer
    if channel == .data { unsafe counts.pointee.dialled += 1 }
    admit(connection)
    return true
  }

  /// Maximum number of bytes behind a record's header: a payload, and the longest extension twice,
  /// for a fragment of a call.
  var lengthMax: UInt32 { UInt32(options.frameMax + 32) }

  func admit(_ connection: LinkConnection) {
    connections[connection.id] = connection
    loop.connections.setContext(connection.id, UInt(bitPattern: ObjectIdentifier(connection)))
    connection.timer = startTimer(after: UInt64(options.handshakeTimeout)) {
      guard connection.isPending else { return }
      connection.timer = nil
      self.fail(connection, .timedOut)
    }
  }

  // MARK: Addresses

  /// Plain text is allowed on loopback only, unless the options allow more.
  func isAllowed(_ address: SocketAddress?) -> Bool {
    if tls != nil || options.plaintextOffLoopback { return true }
    guard let address else { return false }
    return Self.isLoopback(address)
  }

  package static func isLoopback(_ address: SocketAddress) -> Bool {
    switch address {
    case .unix: return true
    case .ip(let host, _): return Loopback.isAddress(host)
    }
  }

  /// Counts a link that wasn't established, and notifies the client of the first one with this
  /// address and reason.
  func refuse(_ address: SocketAddress?, _ reason: LinkRefusal, why: String? = nil) {
    unsafe counts.pointee.refused[reason, default: 0] += 1
    guard reason != .duplicate, reason != .itself else { return }
    let host =
      switch address {
      case .ip(let host, _): host
      case .unix(let path): path
      case nil: ""
      }
    if told.count >= Self.toldMax { told.removeAll() }
    guard told.insert(Refusal(host: host, reason: reason, why: why)).inserted else { return }
    unsafe client.refused(address, reason, why: why)
  }
}
