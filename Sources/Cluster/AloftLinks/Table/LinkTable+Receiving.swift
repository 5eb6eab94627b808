import AloftAtomics
import AloftEngine
import AloftMembership
import AloftQueue

/// Received bytes, and the records in them.
extension LinkTable {
  func receivedBytes(_ id: ConnectionID, _ bytes: UnsafeRawBufferPointer) {
    guard let connection = connection(id) else { return }
    unsafe counts.pointee.bytesReceived += UInt64(bytes.count)
    guard let session = connection.session else {
      unsafe received(connection, bytes)
      return
    }
    unsafe session.receive(bytes)
    if connection.phase == .encrypting { encrypt(connection) }
    guard connection.phase == .handshaking || connection.phase == .up else { return }
    let problem = unsafe session.read { plain in
      unsafe received(connection, plain)
      return connection.phase != .over
    }
    if let problem { encryptionFailed(connection, problem) }
  }

  private func encryptionFailed(_ connection: LinkConnection, _ problem: String) {
    if connection.isPending {
      fail(connection, .encryption, why: problem)
    } else {
      end(connection, .encryption(problem))
    }
  }

  private func received(_ connection: LinkConnection, _ bytes: UnsafeRawBufferPointer) {
    var rest = unsafe bytes
    if connection.phase == .handshaking { unsafe shakeHands(connection, &rest) }
    guard connection.phase == .up, unsafe !rest.isEmpty, let peer = connection.peer else { return }
    if connection.channel == .heartbeat { return unsafe heartbeats(connection, peer, rest) }
    peer.progress.own.received &+= UInt32(truncatingIfNeeded: rest.count)
    let silence: UInt64 = loop.turnTime.saturatingMinus(peer.heardAt)
    if silence >= UInt64(options.heartbeatInterval) * 1_000_000 { heard(peer) }
    // The peer and the client are retained here once, not for each message.
    let fault: WireFault? = unsafe records(connection.parser, peer, client, rest)
    if let fault { end(connection, .fault(fault)) }
  }

  private func heartbeats(
    _ connection: LinkConnection, _ peer: LinkPeer, _ bytes: UnsafeRawBufferPointer
  ) {
    var rest = unsafe bytes
    while connection.phase == .up {
      switch unsafe connection.parser.pointee.next(&rest) {
      case .needsMore: return
      case .fault(let fault):
        end(connection, .fault(fault))
        return
      case .record(let header, let body) where header.type == .message:
        unsafe client.received(peer, stream: header.stream, kind: header.kind, message: body)
      case .record(let header, _):
        guard header.type == .heartbeat else {
          end(connection, .fault(.misplaced))
          return
        }
        unsafe counts.pointee.heartbeatsReceived += 1
        connection.heartbeatGapMax = header.stream
        connection.silentHeartbeats = 0
        heard(peer)
        LinkWatchdog(of: peer, in: self)?.heartbeatArrived(header)
      }
    }
  }

  /// Handles the records of a link's data connection, up to the first fault.
  func records(
    _ parser: UnsafeMutablePointer<RecordParser>, _ peer: LinkPeer, _ client: any LinkClient,
    _ bytes: UnsafeRawBufferPointer
  ) -> WireFault? {
    let (state, splitter) = unsafe (peer.state, splitter)
    let link = unsafe state.pointee.link
    var rest = unsafe bytes
    var run = LinkSplitter.Run()
    defer { unsafe splitter?.pass(&run, of: state) }
    while true {
      switch unsafe parser.pointee.next(&rest) {
      case .needsMore: return nil
      case .fault(let fault): return fault
      case .record(let header, let body) where splitter?.isOfProgram(header) == true:
        unsafe splitter?.add(header, body, in: bytes, to: &run, of: state)
      case .record(let header, let body):
        unsafe splitter?.pass(&run, of: state)
        let fault: WireFault?
        if header.type == .message {
          fault = unsafe message(peer, state, client, header, body)
        } else if header.type == .call || header.type == .reply {
          let stream = unsafe state.pointee.inward.find(header.stream)
          fault = unsafe streamRecord(peer, state, client, stream, header, body)
        } else {
          fault = unsafe other(peer, state, client, header, body)
        }
        if let fault { return fault }
        // The client may have closed the link.
        guard unsafe state.pointee.isUp && state.pointee.link == link else { return nil }
      }
    }
  }

  /// Reports a small message, without a copy.
  @inline(__always)
  private func message(
    _ peer: LinkPeer, _ state: UnsafeMutablePointer<PeerState>, _ client: any LinkClient,
    _ header: RecordHeader, _ body: UnsafeRawBufferPointer
  ) -> WireFault? {
    let stream = unsafe state.pointee.inward.find(header.stream)
    guard unsafe header.word == stream.pointee.expected && stream.pointee.assembly == nil,
      !LinkStream.isAcknowledged(header.stream)
    else {
      return unsafe streamRecord(peer, state, client, stream, header, body)
    }
    unsafe stream.pointee.expected &+= 1
    unsafe stream.pointee.hasBegun = true
    if let fault = unsafe charge(stream, body.count) { return fault }
    unsafe counts.pointee.messagesReceived &+= 1
    unsafe client.received(peer, stream: header.stream, kind: header.kind, message: body)
    unsafe settle(state, header.stream, stream, body.count)
    return nil
  }

  /// Subtracts a record's bytes from the credit that the peer was given.
  @inline(__always)
  func charge(_ stream: UnsafeMutablePointer<InStream>, _ length: Int) -> WireFault? {
    unsafe stream.pointee.received &+= UInt64(RecordHeader.bytes &+ length)
    let open = unsafe stream.pointee.received &- stream.pointee.granted
    return open > UInt64(options.creditBytes) ? .credit : nil
  }

  /// A record was processed: its bytes are credit again, unless the client holds the credit.
  @inline(__always)
  func settle(
    _ state: UnsafeMutablePointer<PeerState>, _ number: UInt16,
    _ stream: UnsafeMutablePointer<InStream>, _ length: Int, isFragment: Bool = false
  ) {
    guard unsafe !stream.pointee.isHeld else { return }
    unsafe stream.pointee.consumed &+= UInt64(RecordHeader.bytes &+ length)
    let open = unsafe stream.pointee.consumed &- stream.pointee.granted
    if open >= UInt64(options.creditBytes / 4) || isFragment {
      unsafe makeDue(state, number, stream)
    }
  }

  func makeDue(
    _ state: UnsafeMutablePointer<PeerState>, _ number: UInt16,
    _ stream: UnsafeMutablePointer<InStream>
  ) {
    guard unsafe !stream.pointee.isDue && state.pointee.isUp else { return }
    unsafe stream.pointee.isDue = true
    unsafe state.pointee.due.append(number)
    unsafe makeDirty(state)
  }

  /// Handles a record of a stream that isn't a small message in order.
  func streamRecord(
    _ peer: LinkPeer, _ state: UnsafeMutablePointer<PeerState>, _ client: any LinkClient,
    _ stream: UnsafeMutablePointer<InStream>, _ header: RecordHeader,
    _ body: UnsafeRawBufferPointer
  ) -> WireFault? {
    if let fault = unsafe charge(stream, body.count) { return fault }
    if header.type == .fragment {
      let fault = unsafe fragment(peer, state, stream, header, body)
      unsafe settle(state, header.stream, stream, body.count, isFragment: true)
      return fault
    }
    if unsafe stream.pointee.assembly != nil { return .fragmentOrder }
    let isAcknowledged = LinkStream.isAcknowledged(header.stream)
    switch unsafe stream.pointee.judge(header.word, isAcknowledged: isAcknowledged) {
    case .fault: return .sequenceGap
    case .duplicate:
      unsafe counts.pointee.duplicates += 1
    case .gap(let lost):
      unsafe counts.pointee.lost += lost
      unsafe deliver(peer, state, client, header, body)
    case .next:
      unsafe deliver(peer, state, client, header, body)
    }
    if isAcknowledged { unsafe oweAcknowledgement(state, header.stream, stream) }
    unsafe settle(state, header.stream, stream, body.count)
    return nil
  }

  func oweAcknowledgement(
    _ state: UnsafeMutablePointer<PeerState>, _ number: UInt16,
    _ stream: UnsafeMutablePointer<InStream>
  ) {
    unsafe stream.pointee.owesAcknowledgement = true
    unsafe makeDue(state, number, stream)
  }

  /// Reports a complete message, of any type.
  func deliver(
    _ peer: LinkPeer, _ state: UnsafeMutablePointer<PeerState>, _ client: any LinkClient,
    _ header: RecordHeader, _ body: UnsafeRawBufferPointer, holder: MessageBlock? = nil
  ) {
    unsafe counts.pointee.messagesReceived &+= 1
    switch header.type {
    case .call: unsafe called(peer, state, client, header, body)
    case .post: unsafe posted(peer, header, body, holder)
    case .reply, .failure: unsafe answered(peer, state, header, body)
    default:
      if LinkStream.isAcknowledged(header.stream) {
        let stream = unsafe state.pointee.inward.find(header.stream)
        guard unsafe stream.pointee.withheld == 0, isTaken(peer, header.stream) else {
          unsafe stream.pointee.withheld += 1
          let entry = WithheldMessages.Entry(kind: header.kind, bytes: unsafe Array(body))
          return peer.withheld.append(entry, to: header.stream)
        }
      }
      unsafe client.received(peer, stream: header.stream, kind: header.kind, message: body)
    }
  }

  private func isTaken(_ peer: LinkPeer, _ stream: UInt16) -> Bool {
    if unsafe peer.state.pointee.refusesInput, options.isOfProgram(stream) { return false }
    return unsafe client.takesMessages(of: peer, stream: stream)
  }

  /// Reports and acknowledges the withheld messages that the client takes by now.
  package func offerWithheld() {
    for peer in knownPeers {
      for number in peer.withheld.streams where !isStopped && isTaken(peer, number) {
        let stream = unsafe peer.state.pointee.inward.find(number)
        for entry in peer.withheld.removeAll(on: number) {
          unsafe stream.pointee.withheld -= 1
          unsafe entry.bytes.withUnsafeBytes {
            unsafe client.received(peer, stream: number, kind: entry.kind, message: $0)
          }
        }
        unsafe oweAcknowledgement(peer.state, number, stream)
      }
    }
  }

  private func posted(
    _ peer: LinkPeer, _ header: RecordHeader, _ body: UnsafeRawBufferPointer,
    _ holder: MessageBlock?
  ) {
    let mailbox = unsafe UInt64(littleEndian: body.loadUnaligned(as: UInt64.self))
    let tag = unsafe UInt64(littleEndian: body.loadUnaligned(fromByteOffset: 8, as: UInt64.self))
    let bytes = unsafe UnsafeRawBufferPointer(rebasing: body[16...])
    var reader = unsafe PostReader(
      Post(mailbox: mailbox, tag: tag, priority: header.kind & 3, bytes, holder: holder))
    unsafe client.posted(peer, stream: header.stream, &reader)
  }

  /// Handles records other than messages.
  @inline(never)
  private func other(
    _ peer: LinkPeer, _ state: UnsafeMutablePointer<PeerState>, _ client: any LinkClient,
    _ header: RecordHeader, _ body: UnsafeRawBufferPointer
  ) -> WireFault? {
    switch header.type {
    case .posts: return unsafe posts(peer, state, header, body)
    case .message, .call, .reply, .failure, .fragment, .post:
      let stream = unsafe state.pointee.inward.find(header.stream)
      return unsafe streamRecord(peer, state, client, stream, header, body)
    case .credit: return unsafe credited(state, header)
    case .acknowledgement: return unsafe acknowledged(state, header)
    case .cancel:
      let call = unsafe IncomingCall(
        peer: state.pointee.number, link: state.pointee.link, number: header.word,
        stream: header.stream, kind: header.kind, timeout: 0)
      let known: IncomingCall = openCalls.original(of: call)
      let wasOpen: Bool = unsafe calls.pointee.open.remove(call)
      if wasOpen || call.stream != options.answersStream { client.cancelled(peer, known) }
    case .identity:
      identify(
        peer, id: NodeID(rawValue: header.kind), incarnation: Incarnation(rawValue: header.word))
      splitter?.identified(peer)
      client.identified(peer)
    case .epoch:
      unsafe state.pointee.epoch = Epoch(rawValue: header.word)
      splitter?.identified(peer)
      client.identified(peer)
    case .goodbye:
      guard let carrier = unsafe state.pointee.carrier else { return .misplaced }
      end(unsafe carrier.takeUnretainedValue(), .peer(header.kind))
    case .heartbeat: return .misplaced
    }
    return nil
  }
}
