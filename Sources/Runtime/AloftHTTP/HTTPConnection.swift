import Aloft
import AloftAtomics
import AloftHTTPCodec

/// The requests of one connection, one after the other.
final class HTTPConnection: ConnectionHandler, RequestRefusing, @unchecked Sendable {
  // @unchecked: what changes is touched on the connection's event loop alone.
  let server: HTTPServer
  let connection: Connection
  let eventLoop: EventLoop
  let share: LoopShare

  /// A request and its answer, from its head until both are over.
  struct Exchange {
    var number: UInt32 = 0
    var isOpen = false
    var isRequestOver = false
    var isAnswerBegun = false
    var isAnswerOver = false
    /// HEAD: the answer is its head.
    var isHead = false
    var isGet: Bool = false
    /// The task that answers has no end by itself.
    var isEndless = false
    /// The server sends a file. As after a complete response, the handler has no further part.
    var isFile: Bool = false
    var isVersion10 = false
    var closes = false
    /// The client waits for a sign before it sends its body.
    var waitsForSign = false
    var isBodyPaused = false
    /// A write found no room.
    var isBlocked = false
    /// The length that a streamed body has announced; `framing` has the bytes that are left.
    var announcedLength: Int = 0
    var framing = HTTPResponseHead.Framing.none
    /// Of an event stream that is kept alive by comments.
    var events: EventStreamTail?
    var context: AnyObject?
    /// The task that answers.
    var task: Task<Void, Never>?
    /// Kept only while the answer may fail and nothing else has the head.
    var name: RequestName?
    /// Tasks that wait for room.
    var writers: [Reply<Void>] = []
    /// Kept only of requests that ask for another protocol.
    var upgrade: KeptHead?
  }

  /// An object, so that only the connections that keep a head pay for its size.
  final class KeptHead {
    let head: HTTPRequestHead

    init(_ head: HTTPRequestHead) { self.head = head }
  }

  /// What the connection waits for, and how long at most.
  private enum Wait { case nothing, request, head, body, answer, event }

  // Nobody is called while one of these is changed: so they aren't checked for exclusivity, as in
  // `LoopShare`.
  @safe @exclusivity(unchecked) var exchange = Exchange()
  @safe @exclusivity(unchecked) private var parser: HTTPRequestParser
  private var requestCount = 0
  /// Input behind a request that isn't answered, from `unread` on.
  private var backlog: [UInt8] = []
  private var unread = 0
  /// Output that found no room; nothing is read while there is any. It may be the rest of a large
  /// body, whose memory all its downloads share.
  private var held: ArraySlice<UInt8> = []
  private var isReading = false
  private var isPaused = false
  private var hasInputEnded = false
  private var isDraining = false
  /// The present exchange began before the shutdown did, and hasn't heard of it.
  private var isLastUntold = false
  /// Draining, and a request may be on its way.
  private var isNewcomer = false
  private var isClosing = false
  /// The server has `HTTPScriptRules`, for which the next two are.
  private let isForScripts: Bool
  private var lastByte: UInt8 = 0
  private var isInputEndPutOff: Bool = false
  /// Bytes of the request's body that have arrived after its answer.
  private var dropped: Int32 = 0
  private var socket: WebSocketCore?
  /// Makes the present answer in the handler's place.
  private var responder: (any HTTPResponder)?
  private var deadline = 0
  private var wait = Wait.nothing
  /// The client's silence meant nothing when its time was up.
  private var isHeldUp = false
  private var timer: (timer: LoopTimer, at: Int)?
  private var madePeer: ConnectionPeer?
  private let log: AccessRecorder?

  init(
    _ server: HTTPServer, _ connection: Connection, on eventLoop: EventLoop, _ share: LoopShare
  ) {
    self.server = server
    self.connection = connection
    self.eventLoop = eventLoop
    self.share = share
    parser = HTTPRequestParser(server.limits)
    isForScripts = server.options.scriptRules != nil
    if let hook = server.options.onAccess {
      let peer: ConnectionPeer = ConnectionPeer(connection)
      madePeer = peer
      log = AccessRecorder(peer, hook)
    } else {
      log = nil
    }
  }

  /// Made once, and only if somebody asks: it costs a system call.
  var peer: ConnectionPeer {
    if let madePeer { return madePeer }
    let made: ConnectionPeer = ConnectionPeer(connection)
    madePeer = made
    return made
  }

  private var handle: HTTPExchange { HTTPExchange(core: self, number: exchange.number) }

  func isCurrent(_ number: UInt32) -> Bool {
    exchange.isOpen && exchange.number == number && !isClosing
  }

  // MARK: From the connection

  func opened(_ connection: Connection) {
    server.options.scriptRules?.opened(connection)
    expect(isForScripts ? .head : .request)
  }

  func received(_ connection: Connection, _ bytes: RawSpan) {
    guard isForScripts else { return take(bytes) }
    let whole: [UInt8] = bytes.withWholeLineEnds(after: &lastByte)
    unsafe take(whole.span.bytes)
  }

  @inline(__always)
  private func take(_ bytes: RawSpan) {
    guard unread == backlog.count, canRead else { return keep(bytes, from: 0) }
    var at = 0
    read(bytes, &at)
    if at < bytes.byteCount { keep(bytes, from: at) }
  }

  func readClosed(_ connection: Connection) {
    isInputEndPutOff = isForScripts && isAnswerOwed
    guard !isInputEndPutOff else { return }
    hasInputEnded = true
    if isAnswerOwed, server.options.cancelsOnHalfClose { return connection.reset() }
    windUp()
    guard isAnswerOwed else { return }
    expect(.answer)
    connection.mayGiveWay()
  }

  func writable(_ connection: Connection) {
    if !held.isEmpty {
      guard sendHeld() else { return }
      if log?.isEnding == true { reportAnswer() }
      if isClosing { return connection.close() }
    }
    if exchange.isOpen, exchange.isBlocked {
      exchange.isBlocked = false
      let writers = exchange.writers
      exchange.writers = []
      for writer in writers { writer.complete(.success(())) }
      if let responder {
        responder.writable()
      } else if !exchange.isFile {
        server.handler.writable(handle)
      }
    }
    goOn()
  }

  func draining(_ connection: Connection) {
    if !isDraining { refuseFurtherRequests(on: connection) }
    if isLastUntold { windUp() }
  }

  @discardableResult
  func refuseFurtherRequests(on connection: Connection) -> Bool {
    isDraining = true
    isLastUntold = true
    if wait == .request {
      // The deadline is that of a connection which has been quiet since its opening or response.
      let age = LoopShare.now + server.idleMilliseconds - deadline
      isNewcomer = age < server.newcomerMilliseconds
      let patience: Int =
        requestCount == 0 ? server.newcomerMilliseconds - age : Self.nextRequestMilliseconds
      if isNewcomer { wait(atMost: patience) }
    }
    endIfIdle()
    return true
  }

  /// How long a shutdown waits for the next request on a connection in use. Its response tells the
  /// client to go, whereas closing would race with that request.
  private static let nextRequestMilliseconds: Int = 50

  private var isAnswerOwed: Bool { exchange.isOpen && !exchange.isAnswerOver }

  /// This connection's last answer is under way, if any is.
  private func windUp() {
    if isAnswerOwed, !exchange.isFile {
      if exchange.isEndless { exchange.task?.cancel() }
      if let responder { responder.draining() } else { server.handler.draining(handle) }
    }
    endIfIdle()
  }

  func closed(_ connection: Connection, reason: CloseReason) {
    isClosing = true
    timer?.timer.cancel()
    timer = nil
    abandon()
    log?.lost(held.count)
    log?.report(isComplete: false)
    server.options.scriptRules?.closed(connection)
    if madePeer != nil { ConnectionPeer.forget(connection) }
    (backlog, unread, held) = ([], 0, [])
  }

  /// Tells the handler that its answer has nobody to go to.
  private func abandon() {
    guard exchange.isOpen else { return }
    if !exchange.isAnswerOver {
      if let responder = responder.take() {
        responder.closed()
      } else if !exchange.isFile {
        server.handler.closed(handle)
      }
      exchange.task?.cancel()
      if let task = exchange.task { eventLoop.waitAtShutdown(for: task, of: connection) }
      for writer in exchange.writers { writer.complete(.failure(HTTPConnectionClosed())) }
    }
    forget()
  }

  /// What an exchange holds refers back to it.
  private func forget() {
    exchange.isOpen = false
    exchange.context = nil
    exchange.task = nil
    exchange.writers = []
    exchange.upgrade = nil
    exchange.name = nil
  }

  /// No request is under way, and none will come that could be answered.
  private func endIfIdle() {
    guard hasInputEnded || isDraining, !isClosing, socket == nil, unread == backlog.count else {
      return
    }
    // A request that isn't whole will never be; an answer is still owed to one that is.
    if exchange.isOpen, exchange.isRequestOver || isEndDue || !hasInputEnded { return }
    if !hasInputEnded, parser.isWithinRequest || isNewcomer { return }
    close()
  }

  /// Whether the client would take what it has of the answer for all of it, if the connection ended
  /// as usual.
  private var isAnswerCut: Bool {
    exchange.isOpen && exchange.isAnswerBegun && !exchange.isAnswerOver
      && exchange.framing == .untilClose
  }

  /// Ends the connection behind all output, or resets it if that would hide a cut.
  private func close() {
    if isAnswerCut { return connection.reset() }
    isClosing = true
    if held.isEmpty { connection.close() }
  }

  // MARK: Requests

  private var canRead: Bool {
    !isClosing && socket == nil && held.isEmpty && !exchange.isBodyPaused
      && !(exchange.isOpen && exchange.isRequestOver)
  }

  /// All of a request has been read but its end, which takes no byte.
  private var isEndDue: Bool {
    exchange.isOpen && !exchange.isRequestOver && parser.bodyLeft == 0
  }

  private func read(_ bytes: RawSpan, _ at: inout Int) {
    isReading = true
    share.headOwner = nil
    defer {
      isReading = false
      if isAnswerOwed, !server.runsTasks, responder == nil { exchange.name = requestName }
    }
    var start: Int = at
    do throws(HTTPError) {
      while canRead {
        start = at
        switch try parser.next(bytes, &at, into: &share.head) {
        case .needsMore:
          if let log, !exchange.isOpen, parser.isWithinRequest { log.sawHead(bytes, from: start) }
          return expectMore()
        case .head: begin(share.head)
        case .body(let range): receivedBody(bytes.extracting(range))
        case .end: requestEnded()
        }
      }
    } catch {
      if !exchange.isOpen { log?.sawHead(bytes, from: start) }
      refuse(error, for: HTTPLimit(parserError: error, server.limits))
    }
  }

  /// What can't be read yet is kept, and no more is received until it was.
  private func keep(_ bytes: RawSpan, from start: Int) {
    if let socket { return socket.received(connection, bytes.extracting(start..<bytes.byteCount)) }
    guard !isClosing else { return }
    if unread == backlog.count { (backlog, unread) = ([], 0) }
    backlog.append(bytes, start..<bytes.byteCount)
    guard !isPaused else { return }
    isPaused = true
    connection.pauseReading()
  }

  /// Reads what was kept, once it can be.
  private func goOn() {
    guard !isReading else { return }
    while canRead, unread < backlog.count || isEndDue {
      let bytes = backlog
      var at = unread
      read(unsafe bytes.span.bytes, &at)
      unread = at
    }
    if unread == backlog.count { (backlog, unread) = ([], 0) }
    if isPaused, backlog.isEmpty && canRead || socket != nil {
      isPaused = false
      connection.resumeReading()
    }
    if let socket, unread < backlog.count {
      let (bytes, start) = (backlog, unread)
      (backlog, unread) = ([], 0)
      return unsafe socket.received(connection, bytes.span.bytes.extracting(start..<bytes.count))
    }
    endIfIdle()
  }

  private func begin(_ head: HTTPRequestHead) {
    expect(.nothing)
    log?.began(head)
    if isForScripts, let error = server.options.scriptRules?.refusal(of: head) {
      return refuse(error)
    }
    let isGet: Bool = head.method == .get
    guard isGet || head.method != .connect else {
      return refuse(HTTPError(.notImplemented, "CONNECT is for proxies, and this is none"))
    }
    requestCount += 1
    isNewcomer = false
    isLastUntold = false
    exchange = Exchange(number: exchange.number &+ 1, isOpen: true)
    share.headOwner = connection
    exchange.isGet = isGet
    exchange.isHead = !isGet && head.method == .head
    exchange.isVersion10 = head.isVersion10
    exchange.closes = !head.keepsAlive || requestCount >= server.options.requestsMax ?? .max
    exchange.waitsForSign = head.hasExpectation && head.framing != .none
    if head.asksForUpgrade { exchange.upgrade = KeptHead(head) }
    server.callHandler(head, handle)
    giveSign()
  }

  /// Has the client send its body, if the handler wants it.
  private func giveSign() {
    guard exchange.isOpen, exchange.waitsForSign, !exchange.isBodyPaused, !exchange.isAnswerBegun
    else { return }
    sendSign()
  }

  private func sendSign() {
    exchange.waitsForSign = false
    share.clearOut()
    HTTPResponseHead.writeContinue(into: &share.out)
    sendOut()
  }

  /// Of a request that was answered before it was over: reading so much is cheaper than another
  /// connection.
  private static let droppedBytesMax = 64 << 10

  private func receivedBody(_ bytes: RawSpan) {
    guard exchange.isAnswerOver else {
      if !exchange.isFile { server.handler.receivedBody(handle, bytes) }
      return
    }
    dropped = Int32(clamping: Int(dropped) + bytes.byteCount)
    if dropped > Self.droppedBytesMax { close() }
  }

  private func requestEnded() {
    exchange.isRequestOver = true
    expect(.nothing)
    if exchange.isAnswerOver { return exchangeEnded() }
    if !exchange.isFile { server.handler.requestEnded(handle) }
  }

  private func exchangeEnded() {
    forget()
    dropped = 0
    expect(.request)
  }

  /// Answers what can't be read, or not in time, and ends the connection: nobody knows where the
  /// next request begins.
  private func refuse(_ error: HTTPError, for limit: HTTPLimit? = nil) {
    guard !isClosing else { return }
    if let limit { noteRejection(error, for: limit) }
    let isAnswerBegun = exchange.isOpen && exchange.isAnswerBegun
    let isHead = exchange.isOpen && exchange.isHead
    if !exchange.isOpen { log?.beganUnread() }
    log?.refused(error.reason)
    if isAnswerCut { return connection.reset() }
    abandon()
    if !isAnswerBegun {
      let response = server.options.scriptRules?.response(to: error) ?? HTTPResponse(error)
      let body: [UInt8] = response.body
      exchange.closes = true
      writeHead(response.status, response.fields, .length(body.count))
      if !isHead { share.out += body }
      sendOut()
      log?.wrote(isHead ? 0 : body.count)
      reportAnswer()
    }
    close()
  }

  // MARK: Answers

  /// What is held goes to the connection's queue in parts of this size.
  private static let partBytes = 256 << 10

  /// The response that follows is that of an `HTTPError`: its sentence, and a line end.
  func noteRefusal(_ number: UInt32, _ body: [UInt8]) {
    guard let log, isCurrent(number), !exchange.isAnswerBegun else { return }
    log.refused(String(decoding: body.dropLast(), as: UTF8.self))
  }

  /// Tells the access log of a response that has ended, once the connection has all of it.
  @inline(__always)
  private func reportAnswer() {
    guard let log else { return }
    if held.isEmpty { log.report(isComplete: connection.isOpen) } else { log.isEnding = true }
  }

  /// Answers with a body that can be kept, and so isn't copied as a whole for a slow client.
  func respond(
    _ number: UInt32, _ status: HTTPStatus, _ fields: HTTPFields, keeping body: [UInt8]
  ) -> Bool {
    // Nothing is read while some is held, and a client may send all of its request before it reads.
    guard body.count > Self.partBytes, exchange.isRequestOver || isEndDue else {
      return unsafe respond(number, status, fields, body.span.bytes)
    }
    return unsafe respond(number, status, fields, body.span.bytes, kept: body)
  }

  func respond(
    _ number: UInt32, _ status: HTTPStatus, _ fields: HTTPFields, _ body: RawSpan,
    kept: [UInt8]? = nil
  ) -> Bool {
    guard isCurrent(number), !exchange.isAnswerBegun, isFinal(status) else { return false }
    exchange.isAnswerBegun = true
    // The rest of the request would have to be read first, and may never come.
    if !exchange.isRequestOver,
      exchange.waitsForSign || parser.bodyLeft ?? .max > Self.droppedBytesMax
    {
      exchange.closes = true
    }
    // The answer to HEAD may name the length of a body that it hasn't made (RFC 9110, 8.6).
    let length = exchange.isHead && body.byteCount == 0 ? fields.contentLength : body.byteCount
    writeHead(status, fields, status.hasNoBody ? .none : .length(length))
    let hasBody = !exchange.isHead && !status.hasNoBody && body.byteCount > 0
    if hasBody, body.byteCount <= LoopShare.copiedBytesMax {
      share.out.append(body, 0..<body.byteCount)
    }
    sendOut()
    if hasBody, let kept, held.isEmpty {
      held = kept[...]
      _ = sendHeld()
    } else if hasBody, body.byteCount > LoopShare.copiedBytesMax {
      send(body)
    }
    if hasBody { log?.wrote(body.byteCount) }
    answerEnded()
    return true
  }

  /// - Parameter isPushed: the body is an `HTTPPushedBody`, which keeps itself alive.
  func begin(
    _ number: UInt32, _ status: HTTPStatus, _ fields: HTTPFields, length: Int?,
    isPushed: Bool = false
  ) -> Bool {
    guard isCurrent(number), !exchange.isAnswerBegun, isFinal(status) else { return false }
    // An answer that begins before the body was read may well be made of it.
    if exchange.waitsForSign { sendSign() }
    exchange.isAnswerBegun = true
    exchange.announcedLength = length ?? 0
    exchange.framing = status.hasNoBody ? .none : length.map { .length($0) } ?? .chunked
    if exchange.framing == .chunked, exchange.isVersion10 || isForScripts {
      (exchange.framing, exchange.closes) = (.untilClose, true)
    }
    writeHead(status, fields, exchange.framing)
    sendOut()
    if server.eventMilliseconds > 0, !isPushed, length == nil, !exchange.isHead, !status.hasNoBody {
      exchange.events = EventStreamTail(fields)
      if wait == .nothing { expect(.nothing) }
    }
    return true
  }

  /// Behind an informational status (1xx) the client waits for another answer, and would take the
  /// next request's for it: the program's mistake is answered with 500.
  private func isFinal(_ status: HTTPStatus) -> Bool {
    guard status.code < 200 else { return true }
    failed(
      exchange.number,
      AloftError(.invalidOption, "status \(status) is no answer: a response has 200 to 599"))
    return false
  }

  /// - Parameter isOffer: whether the caller sees to `wouldBlock`, whatever the handler is.
  func write(_ number: UInt32, _ bytes: RawSpan, isOffer: Bool) -> Connection.WriteResult {
    guard isCurrent(number), exchange.isAnswerBegun, !exchange.isAnswerOver else { return .closed }
    guard bytes.byteCount > 0, !exchange.isHead, exchange.framing != .none else { return .accepted }
    var result = Connection.WriteResult.wouldBlock
    if held.isEmpty {
      switch exchange.framing {
      case .length(let left):
        // More than was promised would be taken for the next answer.
        guard bytes.byteCount <= left else {
          failForLength(left: left - bytes.byteCount)
          return .closed
        }
        result = writeBody(bytes, isOffer: isOffer)
        if result == .accepted { exchange.framing = .length(left - bytes.byteCount) }
      case .chunked: result = writeChunk(bytes, isOffer: isOffer)
      case .untilClose, .none: result = writeBody(bytes, isOffer: isOffer)
      }
    } else if !isOffer {
      result = connection.refuseWrite()
    }
    if result == .wouldBlock { exchange.isBlocked = true }
    if result == .accepted {
      exchange.events?.wrote(bytes)
      log?.wrote(bytes.byteCount)
    }
    if wait == .answer || wait == .event { expect(wait) }
    return result
  }

  @inline(__always)
  private func writeBody(_ bytes: RawSpan, isOffer: Bool) -> Connection.WriteResult {
    isOffer ? connection.offer(bytes) : connection.write(bytes)
  }

  private func writeChunk(_ bytes: RawSpan, isOffer: Bool) -> Connection.WriteResult {
    share.clearOut()
    if bytes.byteCount > LoopShare.copiedBytesMax {
      HTTPResponseHead.writeChunkHead(count: bytes.byteCount, into: &share.out)
      let head: [UInt8] = share.out
      let result: Connection.WriteResult = unsafe connection.offer(
        head.span.bytes, bytes, end: "\r\n")
      // The program may ignore a rejection, for which the connection needs the whole chunk.
      if result != .wouldBlock || isOffer { return result }
      share.clearOut()
    }
    HTTPResponseHead.writeChunk(bytes, into: &share.out)
    let out: [UInt8] = share.out
    return unsafe writeBody(out.span.bytes, isOffer: isOffer)
  }

  /// False for the response to HEAD, and for a status without a body.
  func hasBody(_ number: UInt32) -> Bool {
    isCurrent(number) && !exchange.isHead && exchange.framing != .none
  }

  /// Whether all earlier output has left. Otherwise `whenWritable` waits for some of it.
  func flushOutput(_ number: UInt32) -> Bool {
    guard isCurrent(number) else { return false }
    if held.isEmpty, connection.flush() { return true }
    exchange.isBlocked = true
    return false
  }

  /// Accounts for a part of the body that another thread has sent on the socket.
  func noteSent(_ number: UInt32, count: Int) {
    guard isCurrent(number), case .length(let left) = exchange.framing else { return }
    assert(count <= left, "more was sent than the response has announced")
    exchange.framing = .length(left - count)
    connection.noteSent(count)
    log?.wrote(count)
    if wait == .answer { expect(wait) }
  }

  func finish(_ number: UInt32) {
    guard isCurrent(number), exchange.isAnswerBegun, !exchange.isAnswerOver else { return }
    if !exchange.isHead {
      switch exchange.framing {
      case .length(let left) where left > 0: return failForLength(left: left)
      case .chunked:
        share.clearOut()
        HTTPResponseHead.writeLastChunk(into: &share.out)
        sendOut()
      case .length, .untilClose, .none: break
      }
    }
    answerEnded()
  }

  func abort(_ number: UInt32) {
    guard isCurrent(number), !exchange.isAnswerOver else { return }
    connection.noteLostOutput()
    connection.reset()
  }

  private func writeHead(
    _ status: HTTPStatus, _ fields: HTTPFields, _ framing: HTTPResponseHead.Framing
  ) {
    if isDraining || hasInputEnded || fields.asksToClose { exchange.closes = true }
    log?.responded(status)
    var head = HTTPResponseHead(
      status, framing, closes: exchange.closes, isVersion10: exchange.isVersion10)
    head.hasCapitals = isForScripts
    share.clearOut()
    head.write(fields, date: share.dateLine, into: &share.out)
  }

  /// Sends what was written to the loop's buffer.
  private func sendOut() {
    let out = share.out
    unsafe send(out.span.bytes)
  }

  private func send(_ bytes: RawSpan) {
    guard !held.isEmpty || connection.offer(bytes) == .wouldBlock else { return }
    unsafe bytes.withUnsafeBytes { unsafe held.append(contentsOf: $0) }
  }

  /// False if some is left, for which `writable` follows.
  private func sendHeld() -> Bool {
    while !held.isEmpty {
      let part = held.prefix(Self.partBytes)
      let result: Connection.WriteResult = unsafe connection.offer(part.span.bytes)
      guard result != .wouldBlock else { return false }
      if result == .closed { log?.lost(part.count) }
      held = held.dropFirst(part.count)
    }
    held = []
    return true
  }

  /// The rest of the request's body goes to nobody, so a task that reads it must not wait.
  private func dropBody() {
    if !exchange.isRequestOver { (exchange.context as? HTTPBody)?.fail() }
  }

  private func answerEnded() {
    exchange.isAnswerOver = true
    exchange.events = nil
    if responder != nil { responder.take()?.closed() }
    reportAnswer()
    dropBody()
    if exchange.closes {
      close()
      return exchangeEnded()
    }
    if isInputEndPutOff { hasInputEnded = true }
    exchange.isBodyPaused = false
    if exchange.isRequestOver { exchangeEnded() }
    goOn()
  }

  // MARK: Bodies and upgrades

  /// Applies a route's limit, or else the server's. Returns false if the request was rejected.
  func limitBody(to routeBytesMax: Int?) -> Bool {
    do throws(HTTPError) {
      try parser.limitBody(to: routeBytesMax ?? server.options.bodyBytesMax)
      return true
    } catch {
      refuse(error, for: .bodyBytesMax)
      return false
    }
  }

  func pauseBody(_ number: UInt32) {
    guard isCurrent(number), !exchange.isRequestOver else { return }
    exchange.isBodyPaused = true
    expect(.nothing)
  }

  func resumeBody(_ number: UInt32) {
    guard isCurrent(number), exchange.isBodyPaused else { return }
    exchange.isBodyPaused = false
    giveSign()
    expectMore()
    goOn()
  }

  /// Also while the connection closes: the handler needs it in `closed`.
  func context(_ number: UInt32) -> AnyObject? {
    exchange.isOpen && exchange.number == number ? exchange.context : nil
  }

  func setContext(_ number: UInt32, _ context: AnyObject?) {
    if isCurrent(number) { exchange.context = context }
  }

  func trailers(_ number: UInt32) -> HTTPFields {
    isCurrent(number) && exchange.isRequestOver ? parser.trailers : [:]
  }

  /// Runs what answers the request, until it's over or the client has gone.
  func run(
    _ number: UInt32, _ kind: HTTPResponse.StreamKind, _ body: @escaping @Sendable () async -> Void
  ) {
    guard isCurrent(number) else { return }
    // An EventSource resumes only a GET. The events that answer other methods would be lost.
    let isEndless: Bool = kind == .endless || kind == .events && (exchange.isGet || exchange.isHead)
    (exchange.isEndless, exchange.isFile) = (isEndless, kind == .file)
    if kind == .file { dropBody() }
    exchange.task = Task(executorPreference: eventLoop.executor, operation: body)
    if isEndless, mustEndSoon { exchange.task?.cancel() }
    // A client may send all of its request before it reads.
    if kind == .file { resumeBody(number) }
  }

  /// The handler has returned, and its task goes on to other requests. This connection's end must
  /// not cancel those.
  func forgetTask(_ number: UInt32) {
    if exchange.isOpen, exchange.number == number { exchange.task = nil }
  }

  /// Whether an answer without an end has to come to one: nothing can follow it on the connection,
  /// or nothing of it is sent, and the next request waits.
  private var mustEndSoon: Bool { isDraining || hasInputEnded || exchange.isHead }

  /// Goes on with `body` instead of the task that has made the answer.
  func push(_ number: UInt32, _ body: any HTTPPushedBody) {
    guard isCurrent(number) else { return }
    exchange.task = nil
    dropBody()
    exchange.context = body
    let handle = handle
    body.writable(handle)
    if isCurrent(number), mustEndSoon { body.draining(handle) }
  }

  /// Completes `reply` once there is room for more of the answer.
  func whenWritable(_ number: UInt32, _ reply: Reply<Void>) {
    if !isCurrent(number) {
      reply.complete(.failure(HTTPConnectionClosed()))
    } else if exchange.isBlocked {
      exchange.writers.append(reply)
    } else {
      reply.complete(.success(()))
    }
  }

  func handOver(_ number: UInt32, to responder: any HTTPResponder) -> Bool {
    guard isCurrent(number), !exchange.isAnswerBegun, self.responder == nil else { return false }
    (exchange.task, exchange.name) = (nil, nil)
    dropBody()
    // Such answers last, and are many. The peer is made again if somebody asks.
    if log == nil, madePeer.take() != nil { ConnectionPeer.forget(connection) }
    self.responder = responder
    if mustEndSoon { responder.draining() }
    return true
  }

  /// Has the connection speak WebSocket from here on, or answers why it can't.
  func upgrade(
    _ number: UInt32, _ options: WebSocketOptions, _ fields: HTTPFields,
    _ handler: some WebSocketHandler
  ) -> WebSocketCore? {
    guard isCurrent(number), !exchange.isAnswerBegun else { return nil }
    let key: String
    let offered: HTTPFields
    do throws(HTTPError) {
      (key, offered) = try options.accept(exchange.upgrade?.head)
    } catch {
      if error.status == .forbidden {
        noteRejection(HTTPError(.forbidden, "its page may not open a WebSocket"), for: .origins)
      }
      _ = handle.respond(HTTPResponse(error))
      return nil
    }
    var fields = fields
    for field in offered { fields.add(field.name, field.value) }
    let compression = options.compression?.agreement(with: exchange.upgrade?.head)
    if let compression { fields.add("sec-websocket-extensions", compression.answer) }
    share.clearOut()
    HTTPResponseHead.writeUpgrade(key: key, fields, date: share.dateLine, into: &share.out)
    // No room even for this: a peer that reads nothing of earlier answers wants no socket.
    guard connection.write(share.out) == .accepted else {
      connection.reset()
      return nil
    }
    let socket = WebSocketCore(self, options, handler, compression)
    self.socket = socket
    forget()
    expect(.nothing)
    timer?.timer.cancel()
    timer = nil
    connection.setHandler(socket)
    log?.responded(.switchingProtocols)
    reportAnswer()
    socket.begin()
    if isDraining { socket.draining(connection) }
    goOn()
    return socket
  }

  // MARK: Time

  /// More of the request is needed.
  private func expectMore() {
    if exchange.isOpen {
      if !exchange.isRequestOver { expect(.body) }
    } else if parser.isWithinRequest, wait != .head {
      expect(.head)
    }
  }

  private func expect(_ next: Wait) {
    // A client that has gone looks like one that has only finished sending, and waits.
    wait = next == .nothing && hasInputEnded ? .answer : next
    if wait == .nothing, exchange.events != nil { wait = .event }
    guard wait != .nothing, !isClosing else { return }
    let limit =
      switch wait {
      case .head: server.headMilliseconds
      case .body: server.bodyMilliseconds
      case .event: server.eventMilliseconds
      case .request, .answer, .nothing: server.idleMilliseconds
      }
    wait(atMost: limit)
  }

  private func wait(atMost limit: Int) {
    deadline = LoopShare.now + limit
    // A timer that is due sooner sees that there is time left: so one is enough for many requests.
    if let timer, timer.at <= deadline { return }
    timer?.timer.cancel()
    startTimer(limit)
  }

  private func startTimer(_ milliseconds: Int) {
    let at = LoopShare.now + milliseconds
    // Health checks must be answered also when the application has used up its timers.
    let started: LoopTimer? =
      isForScripts
      ? eventLoop.scheduleOwn(afterMilliseconds: milliseconds) { self.timeIsUp() }
      : try? eventLoop.schedule(after: .milliseconds(milliseconds)) { self.timeIsUp() }
    timer = started.map { ($0, at) }
    // As many timers run as may. Without one, a silent client would stay for good.
    guard started == nil else { return }
    HTTPLimit.timersMax.report(on: eventLoop, "an HTTP connection got no timer, and was closed")
    close()
  }

  private func timeIsUp() {
    timer = nil
    guard wait != .nothing, !isClosing else { return }
    let left = deadline - LoopShare.now
    guard left <= 0 else { return startTimer(left) }
    if wait == .event { return keepEventsAlive() }
    // Closing sends what is left of the last answer first.
    if wait == .request, isDraining { return close() }
    // A slow client is busy with an answer, and has all of the time once it isn't any more. One
    // that takes nothing has a time-out of its own.
    let wasHeldUp = isHeldUp
    isHeldUp = connection.isPausedOrBehind
    if isHeldUp || wasHeldUp { return expect(wait) }
    if wait == .request { return close() }
    if wait == .answer {
      HTTPLimit.idleTimeout.report(
        on: eventLoop, "an HTTP client that had finished sending was reset before its response")
      return connection.reset()
    }
    // With `HTTPScriptRules`, a connection that has sent nothing waits for a head, too.
    let limit: HTTPLimit? =
      wait == .body ? .bodyTimeout : parser.isWithinRequest ? .headTimeout : nil
    refuse(HTTPError(.requestTimeout, "the request took too long to arrive"), for: limit)
  }

  /// Proxies give up a response that is silent for long. One with queued output isn't silent.
  private func keepEventsAlive() {
    if exchange.events?.isBetweenEvents == true, held.isEmpty, connection.queuedBytes == 0 {
      let comment: [UInt8] = Array(":\n\n".utf8)
      _ = unsafe write(exchange.number, comment.span.bytes, isOffer: true)
    }
    expect(.nothing)
  }
}

extension HTTPConnection {
  /// What answers a request has thrown: 500, or an end without an end for an answer that has begun.
  /// That the client has gone, or that an endless answer was cancelled, is nobody's fault.
  func failed(_ number: UInt32, _ error: any Error) {
    guard isCurrent(number) else { return }
    if exchange.isEndless, error is CancellationError {
      return HTTPExchange(core: self, number: number).finish()
    }
    // Writing tells so before `closed` does.
    if !(error is HTTPConnectionClosed) {
      server.report(error, of: requestName, on: connection, eventLoop, isWebSocket: false)
    }
    if exchange.isAnswerBegun {
      abort(number)
    } else {
      let error = HTTPError(.internalServerError, "the server has failed; it isn't your request")
      HTTPExchange(core: self, number: number).respond(HTTPResponse(error))
    }
  }

  /// The body's length isn't the announced one.
  /// - Parameter left: the bytes that are missing; negative if there are too many.
  private func failForLength(left: Int) {
    // A program that ignores the results of its writes goes on after the reset.
    guard connection.isOpen else { return }
    let announced: Int = exchange.announcedLength
    let message: String =
      "the response announced a length of \(announced) bytes, but its body has "
      + "\(left < 0 ? "at least " : "")\(announced - left) bytes, so the connection is reset"
    failed(exchange.number, AloftError(.invalidOption, message))
  }

  /// Nil if another connection's request has replaced the head during the handler's call.
  private var requestName: RequestName? {
    exchange.name ?? (share.headOwner == connection ? RequestName(share.head) : nil)
  }

  /// Keeps the name of a request whose answer may fail later.
  @inline(never)
  func keepName(_ number: UInt32, of head: HTTPRequestHead) {
    if isCurrent(number), !exchange.isAnswerOver { exchange.name = RequestName(head) }
  }

  /// Logs the limit, unless the program's access log gets the rejection.
  func noteRejection(_ error: HTTPError, for limit: HTTPLimit) {
    if log == nil { limit.report(on: eventLoop, rejecting: error) }
  }
}

extension HTTPConnection: ForwardingHandler {
  var hasWritable: Bool { responder != nil || server.hasWritable }
  var isOutputComplete: Bool { !isAnswerOwed && held.isEmpty }
}

extension HTTPFields {
  /// What the program has set as `content-length`; 0 without one that is a length.
  fileprivate var contentLength: Int {
    Swift.max(0, self["content-length"].flatMap { Int($0) } ?? 0)
  }
}
