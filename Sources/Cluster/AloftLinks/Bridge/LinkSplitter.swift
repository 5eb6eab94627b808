package import AloftEngine
import AloftMembership
import AloftQueue

/// Lets a table on another loop use the streams of the program on this table's links.
///
/// Sequence numbers, credit and acknowledgements belong to a stream, so each of the two tables
/// keeps those of its own streams. This class passes the records of the program's streams to the
/// `LinkProxy` without reading them, and writes the proxy's records between the table's own. The
/// peer sees one link. A blocked program returns no credit, which bounds what waits for it.
///
/// Used on the loop of the table that has the sockets.
@safe
package final class LinkSplitter: @unchecked Sendable {
  // @unchecked: the proxy only passes this object back to its loop.
  /// Consecutive records of the program in the bytes of one receive.
  @safe
  struct Run {
    fileprivate var start: UnsafeRawPointer?
    fileprivate var count: Int = 0
  }

  /// The most bytes of the proxy that the socket hasn't accepted. The table's own records wait
  /// behind these, as they do behind the connection's queue.
  static var unwrittenMax: Int { Int(LinkHandler.queuedMax) }

  /// Streams from this number on belong to the program, and so do their acknowledged twins.
  private static var firstChannel: UInt16 { 256 }

  /// Nil once the table has stopped.
  private var table: LinkTable?
  private let proxy: LinkProxy
  private let toProxy: JobBatcher
  /// A bit for each of the program's streams below 64.
  private let lowStreams: UInt64

  /// - Parameter streams: those of the program below `firstChannel`.
  package init(
    _ table: LinkTable, streams: [UInt16], to proxy: LinkProxy, by toProxy: JobBatcher
  ) {
    (self.table, self.proxy, self.toProxy) = (table, proxy, toProxy)
    lowStreams = streams.reduce(0) { $0 | 1 << UInt64($1) }
    table.splitter = self
    toProxy.execute { [self] in proxy.attach(self) }
  }

  /// Ends the splitting, and releases the table.
  package func detach() { table.take()?.splitter = nil }

  // MARK: To the proxy

  /// Whether a record belongs to the program. Those that belong to no stream have the number 0.
  @inline(__always)
  func isOfProgram(_ header: RecordHeader) -> Bool {
    let number: UInt16 = header.stream & ~LinkStream.acknowledged
    return number >= Self.firstChannel || lowStreams >> UInt64(number) & 1 != 0
  }

  /// Adds a record to `run`. One that has arrived in pieces lies outside `input`, and is passed
  /// on by itself.
  @inline(__always)
  func add(
    _ header: RecordHeader, _ body: UnsafeRawBufferPointer, in input: UnsafeRawBufferPointer,
    to run: inout Run, of state: UnsafeMutablePointer<PeerState>
  ) {
    let offset: Int = Int(bitPattern: body.baseAddress) &- Int(bitPattern: input.baseAddress)
    guard offset >= RecordHeader.bytes, offset <= input.count else {
      unsafe pass(&run, of: state)
      return unsafe pass(header, body, of: state)
    }
    if run.count == 0 { unsafe run.start = body.baseAddress?.advanced(by: -RecordHeader.bytes) }
    run.count &+= RecordHeader.bytes &+ body.count
  }

  /// Passes the records of `run` on, and empties it.
  @inline(__always)
  func pass(_ run: inout Run, of state: UnsafeMutablePointer<PeerState>) {
    guard run.count > 0, let start: UnsafeRawPointer = unsafe run.start else { return }
    let block: MessageBlock = .allocate(count: run.count)
    unsafe block.header.pointee.bytes.copyMemory(from: start, byteCount: run.count)
    run = Run()
    unsafe pass(block, of: state)
  }

  @inline(never)
  private func pass(
    _ header: RecordHeader, _ body: UnsafeRawBufferPointer,
    of state: UnsafeMutablePointer<PeerState>
  ) {
    let block: MessageBlock = .allocate(count: RecordHeader.bytes + body.count)
    let start: UnsafeMutableRawPointer = unsafe block.header.pointee.bytes
    unsafe header.store(to: start)
    unsafe UnsafeMutableRawBufferPointer(start: start + RecordHeader.bytes, count: body.count)
      .copyMemory(from: body)
    unsafe pass(block, of: state)
  }

  private func pass(_ block: MessageBlock, of state: UnsafeMutablePointer<PeerState>) {
    let link: LinkName = unsafe LinkName(state)
    toProxy.add(RecordBlocks([block]) { [proxy] in proxy.received($0, on: link) })
  }

  func linkBegan(_ start: LinkStart) {
    toProxy.execute { [proxy] in proxy.linkBegan(start) }
  }

  func linkEnded(to peer: LinkPeer, _ reason: LinkEnd) {
    let link: LinkName = unsafe LinkName(peer.state)
    toProxy.execute { [proxy] in proxy.linkEnded(link, reason) }
  }

  /// The peer has another identity or epoch, or has turned out to be of another cluster.
  func identified(_ peer: LinkPeer) {
    let (link, id, incarnation) = unsafe (LinkName(peer.state), peer.id, peer.incarnation)
    toProxy.execute { [proxy, isForeign = peer.isForeign] in
      proxy.identified(link, as: id, incarnation, isForeign: isForeign)
    }
  }

  func forgot(_ peer: LinkPeer) {
    toProxy.execute { [proxy, name = peer.name] in proxy.forget(name) }
  }

  /// Lets the proxy send more, if the socket has accepted a good part of its bytes.
  func reportWritten(of state: UnsafeMutablePointer<PeerState>) {
    guard unsafe !state.pointee.isBlocked, unsafe state.pointee.proxyBytes >= Self.unwrittenMax / 4
    else { return }
    let (link, count) = unsafe (LinkName(state), exchange(&state.pointee.proxyBytes, with: 0))
    toProxy.execute { [proxy] in proxy.written(count, on: link) }
  }

  // MARK: From the proxy

  /// Writes whole records, and takes the blocks unless their link has ended.
  func write(_ blocks: inout [MessageBlock], to link: LinkName) {
    guard let table, let state = unsafe link.state(in: table) else { return }
    unsafe table.flushStaging(state)
    for block in exchange(&blocks, with: []) {
      unsafe state.pointee.proxyBytes += Int(block.header.pointee.count)
      unsafe table.transmit(state, block)
    }
    unsafe reportWritten(of: state)
  }

  /// The table's own calls on its `answersStream` follow the program's departure, too.
  func setAdmission(
    _ admission: LinkAccount.Admission, refusesInput: Bool, of name: String, life: UInt64
  ) {
    guard let peer: LinkPeer = table?.peer(named: name), peer.life == life else { return }
    unsafe peer.state.pointee.admission = admission
    unsafe peer.state.pointee.refusesInput = refusesInput
  }

  func end(_ link: LinkName, _ fault: WireFault) {
    guard let table, let carrier = unsafe link.state(in: table)?.pointee.carrier else { return }
    table.end(unsafe carrier.takeUnretainedValue(), .fault(fault))
  }
}
