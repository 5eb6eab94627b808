import AloftEngine
import AloftMembership
import AloftQueue

/// From a connection's first byte to its link.
extension LinkTable {
  func connection(_ id: ConnectionID) -> LinkConnection? {
    let pointer = unsafe UnsafeRawPointer(bitPattern: loop.connections.context(id))
    return unsafe pointer.map { unsafe Unmanaged.fromOpaque($0).takeUnretainedValue() }
  }

  func opened(_ id: ConnectionID) {
    if let connection = connection(id) {
      begin(connection)
      return
    }
    unsafe counts.pointee.accepted += 1
    let address = loop.connections.address(of: id, peer: true)
    if address == nil, !isAllowed(nil) {
      // It has disconnected already, as a probe does that only tests whether a process listens.
      unsafe counts.pointee.refused[.ended, default: 0] += 1
      return loop.connections.reset(id)
    }
    let refusal: LinkRefusal? =
      isStopped || handshakes >= options.handshakesMax
      ? .tooMany : isAllowed(address) ? nil : .plaintext
    if let refusal {
      refuse(address, refusal)
      loop.connections.reset(id)
      return
    }
    let connection = LinkConnection(
      id, role: .acceptor, channel: .data, address: address, dial: 0, lengthMax: lengthMax)
    handshakes += 1
    admit(connection)
    begin(connection)
  }

  private func begin(_ connection: LinkConnection) {
    guard let tls else {
      beginHandshake(connection, binding: [UInt8](repeating: 0, count: 32))
      return
    }
    guard let session = tls.makeSession(isServer: connection.role == .acceptor) else {
      fail(connection, .encryption)
      return
    }
    connection.session = session
    connection.phase = .encrypting
    encrypt(connection)
  }

  /// Continues the TLS handshake.
  func encrypt(_ connection: LinkConnection) {
    guard let session = connection.session else { return }
    let step = unsafe session.shakeHands { _ = unsafe loop.writer.write(connection.id, $0) }
    switch step {
    case .needsMore: break
    case .done(let binding): beginHandshake(connection, binding: binding)
    case .failed(let why): fail(connection, .encryption, why: why)
    }
  }

  private func beginHandshake(_ connection: LinkConnection, binding: [UInt8]) {
    connection.phase = .handshaking
    connection.handshake = Handshake(
      hello(connection.role, connection.channel), keys: keys, binding: binding)
    sendOutput(connection)
  }

  private func hello(_ role: Hello.Role, _ channel: Hello.Channel) -> Hello {
    var hello: Hello = Hello(
      role: role, channel: channel, id: id, incarnation: incarnation, life: life, epoch: epoch,
      creditBytes: UInt32(options.creditBytes), frameMax: UInt32(options.frameMax),
      messageMax: UInt64(options.messageMax), reassemblyMax: UInt64(options.reassemblyMax),
      nonce: randomBytes(Hello.nonceBytes), name: options.name, cluster: options.cluster)
    hello.clusterID = clusterID
    return hello
  }

  /// Sends the handshake's output.
  private func sendOutput(_ connection: LinkConnection) {
    guard let output = connection.handshake?.output, !output.isEmpty else { return }
    connection.handshake?.output = []
    unsafe output.withUnsafeBytes { bytes in
      // A new connection has room for these few bytes.
      if let session = connection.session {
        _ = unsafe session.write(bytes) { _ = unsafe loop.writer.write(connection.id, $0) }
      } else {
        _ = unsafe loop.writer.write(connection.id, bytes)
      }
    }
  }

  /// Passes bytes to the handshake, and leaves those behind it.
  func shakeHands(_ connection: LinkConnection, _ bytes: inout UnsafeRawBufferPointer) {
    while connection.phase == .handshaking, unsafe !bytes.isEmpty {
      let event = unsafe connection.handshake?.received(&bytes) ?? .needsMore
      switch event {
      case .needsMore: sendOutput(connection)
      case .greeted: greeted(connection)
      case .proved: proved(connection)
      case .accepted: becomeUp(connection)
      case .refused(let reason):
        sendOutput(connection)
        fail(connection, reason)
      case .turnedAway(let reason): fail(connection, reason, byPeer: true)
      }
    }
  }

  /// The dialler has received the peer's hello.
  private func greeted(_ connection: LinkConnection) {
    guard let hello = connection.handshake?.peer else { return }
    let known = byName[hello.name].flatMap { $0.life == hello.life ? $0 : nil }
    if connection.channel == .heartbeat {
      guard let known, known === connection.peer, known.isUp else {
        fail(connection, .noLink)
        return
      }
      connection.handshake?.prove(Handshake.Memory())
    } else {
      dials[connection.dial]?.peerName = hello.name
      if isImpostor(hello) { return fail(connection, .clusterName) }
      if known?.isUp == true || proving[hello.name] != nil {
        fail(connection, .duplicate)
        return
      }
      proving[hello.name] = connection
      connection.hasProved = true
      connection.handshake?.prove(unsafe known?.state.pointee.memory ?? Handshake.Memory())
    }
    sendOutput(connection)
  }

  /// The acceptor has checked the peer's proof, and decides.
  private func proved(_ connection: LinkConnection) {
    guard let hello = connection.handshake?.peer else { return }
    connection.channel = hello.channel
    let refusal =
      hello.channel == .heartbeat
      ? judgeHeartbeats(connection, hello) : judge(connection, hello)
    if let refusal {
      connection.handshake?.refuse(refusal)
      sendOutput(connection)
      fail(connection, refusal)
      return
    }
    let known = byName[hello.name].flatMap { $0.life == hello.life ? $0 : nil }
    connection.handshake?.accept(
      hello.channel == .data
        ? unsafe known?.state.pointee.memory ?? Handshake.Memory() : Handshake.Memory())
    sendOutput(connection)
    becomeUp(connection)
  }

  private func judgeHeartbeats(_ connection: LinkConnection, _ hello: Hello) -> LinkRefusal? {
    guard let peer = byName[hello.name], peer.life == hello.life, peer.isUp else {
      return .noLink
    }
    connection.peer = peer
    return nil
  }

  /// Whether a requested link may be established. If two nodes dial each other at the same time,
  /// the dial of the node with the smaller name wins, and that node decides: once it has sent its
  /// proof, it refuses the other's dial; before that, it accepts the other's and gives up its own.
  /// So both sides get the same result.
  private func judge(_ connection: LinkConnection, _ hello: Hello) -> LinkRefusal? {
    if isImpostor(hello) { return .clusterName }
    if let peer = byName[hello.name], peer.isUp {
      if let refusal = judge(hello, against: peer, connection) { return refusal }
    }
    if let own = proving[hello.name], own.handshake?.peer?.life == hello.life {
      if options.name < hello.name { return .duplicate }
      fail(own, .duplicate)
    }
    if let other = unsafe byID[Int(hello.id.rawValue)], hello.id.rawValue != 0, !isForeign(hello),
      let holder = unsafe other.pointee.peer?.takeUnretainedValue(), holder.name != hello.name
    {
      guard hello.incarnation > holder.incarnation else { return .superseded }
    }
    if byName[hello.name] == nil, byName.count >= options.peersMax { return .tooMany }
    return nil
  }

  /// There is a link to a node of that name.
  private func judge(
    _ hello: Hello, against peer: LinkPeer, _ connection: LinkConnection
  ) -> LinkRefusal? {
    guard let carrier = unsafe peer.state.pointee.carrier?.takeUnretainedValue() else { return nil }
    if peer.life != hello.life {
      if hello.incarnation < peer.incarnation, !peer.isForeign { return .superseded }
      end(carrier, .superseded)
      return nil
    }
    // The peer dials when it has no link. If it dialled the present one, or reports its end, that
    // link has ended without our notice. Otherwise the two dials have crossed.
    let ended = connection.handshake?.peerMemory.lastLink
    let hasEnded = unsafe peer.state.pointee.linkNumber == ended
    guard unsafe hasEnded || !peer.state.pointee.isDialledHere else { return .duplicate }
    end(carrier, .replaced)
    return nil
  }
}
