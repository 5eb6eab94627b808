import Aloft
import CCurl

/// Runs HTTP requests on the gateway's loop, through libcurl's multi interface.
@safe
final class CurlClient: LoopBound, @unchecked Sendable {
  private static let redirectsMax: Int = 5
  /// More than libcurl reads from its sockets in one step.
  private static let burstBytes: Int = 64 << 20
  /// `CURL_SOCKET_TIMEOUT`.
  private static let noSocket: Int32 = -1
  /// How often and how long a ``Crossing`` is looked at. It is decided within a round trip, or
  /// after a retransmission.
  private static let crossingPause: Duration = .milliseconds(10)
  private static let crossingLooksMax: Int = 300

  let trust: TrustStore
  var connections = KeptConnections()
  /// By their sockets, the keys of transfers on kept connections from which nothing has been read.
  var unanswered: [Int32: UInt] = [:]
  /// The sockets on which libcurl waits to write.
  private var writing: Set<Int32> = []
  private let launcher: Launcher
  /// These three exist from the first request on.
  private var library: LibCurl?
  private var multi: LibCurl.Handle = nil
  private var watcher: SocketWatcher?
  private var timer: LoopTimer?
  private var handles: [UInt: CurlHandle] = [:]
  private var events: [(handle: CurlHandle, event: OutboundRequest.Event)] = []
  /// Of the bodies in `events`.
  private var eventBytes: Int = 0
  /// Transfers that nobody wants, and that libcurl keeps until their lookups have returned.
  private var abandoned: [UInt: CurlHandle] = [:]
  private var isClosing: Bool = false

  init(_ launcher: Launcher, trust: TrustStore) {
    self.launcher = launcher
    self.trust = trust
  }

  /// `onEvent` is never called before this returns.
  func send(_ request: OutboundRequest, onEvent: @escaping (OutboundRequest.Event) -> Void) {
    precondition(request.onEvent == nil, "a request is sent twice")
    request.onEvent = onEvent
    start(request)
  }

  /// Closes its connection. It gets no further event.
  func cancel(_ request: OutboundRequest) {
    request.onEvent = nil
    detach(request)
  }

  /// Takes no more requests, and lets the loop end when the last one has ended.
  func close() {
    isClosing = true
    guard handles.isEmpty, let watcher else { return }
    // That would wait for their lookups, and the process is about to exit.
    if abandoned.isEmpty { _ = unsafe library?.multiCleanup(multi.take()) }
    timer.take()?.cancel()
    watcher.close()
    self.watcher = nil
  }

  @discardableResult
  func after(_ delay: Duration, _ body: @escaping () -> Void) -> LoopTimer? {
    // A gateway may be closed after its loop has ended.
    guard launcher.loop.isCurrent else { return nil }
    return launcher.loop.scheduleOwn(afterMilliseconds: Int(delay / .milliseconds(1)), body)
  }

  /// From a handle's callback. Returns false to abort: a few compressed bytes can fill any memory
  /// before the request's own limit gets to see them.
  func record(_ event: OutboundRequest.Event, of handle: CurlHandle) -> Bool {
    if case .body(let bytes) = event { eventBytes += bytes.count }
    events.append((handle, event))
    return eventBytes <= launcher.lineBytesMax + Self.burstBytes
  }

  private func start(_ request: OutboundRequest) {
    do throws(Complaint) {
      guard !isClosing || request.needsNewConnection, launcher.loop.isCurrent else {
        throw Complaint("the gateway is being shut down")
      }
      let library: LibCurl = try unsafe open()
      let handle = unsafe CurlHandle(request, library, self)
      guard let handle, unsafe library.multiAdd(multi, handle.easy) == 0 else {
        throw Complaint("libcurl has refused the request")
      }
      handles[handle.key] = handle
      request.handle = handle
      guard handle.wouldWaitForLookup else { return }
      let limit: Duration = min(request.timeout ?? CurlHandle.connectTime, CurlHandle.connectTime)
      handle.lookupTimer = after(limit) { [self] in
        end(request, .init(reason: "its name has not been resolved in time", mayHaveArrived: false))
        if isClosing { close() }
      }
    } catch {
      let failure = OutboundRequest.Failure(reason: error.description, mayHaveArrived: false)
      after(.zero) { [self] in end(request, failure) }
    }
  }

  private func open() throws(Complaint) -> LibCurl {
    precondition(launcher.loop.isCurrent, "libcurl is used off the gateway's loop")
    if let library = unsafe library { return unsafe library }
    let library: LibCurl = try unsafe LibCurl.shared.get()
    watcher = try SocketWatcher(launcher) { [self] in examine($0) }
    unsafe multi = library.multiInit()
    // Newer versions keep the resolver's threads here, and would wait for them at the end.
    unsafe library.set(multi: multi, .quickExit, number: 1)
    let onSocket: LibCurl.SocketCallback = { _, socket, what, data, _ in
      // CURL_POLL_IN is 1, CURL_POLL_OUT 2, and CURL_POLL_REMOVE has neither bit.
      let client: CurlClient = unsafe LibCurl.object(CurlClient.self, at: data)
      if what & 2 != 0 { client.writing.insert(socket) } else { client.writing.remove(socket) }
      if what & 3 == 0 { client.unanswered[socket] = nil }
      client.watcher?.watch(socket, reading: what & 1 != 0, writing: what & 2 != 0)
      return 0
    }
    let onTimer: LibCurl.TimerCallback = { _, milliseconds, data in
      unsafe LibCurl.object(CurlClient.self, at: data).setTimer(milliseconds: milliseconds)
      return 0
    }
    unsafe library.set(multi: multi, .socketFunction, pointer: LibCurl.address(of: onSocket))
    unsafe library.set(multi: multi, .timerFunction, pointer: LibCurl.address(of: onTimer))
    for option: LibCurl.MultiOption in [.socketData, .timerData] {
      unsafe library.set(multi: multi, option, pointer: Unmanaged.passUnretained(self).toOpaque())
    }
    unsafe self.library = library
    return unsafe library
  }

  private func setTimer(milliseconds: Int) {
    timer.take()?.cancel()
    guard milliseconds >= 0 else { return }
    // libcurl rounds down, and some versions set no new timer after one that came early.
    timer = after(.milliseconds(milliseconds + milliseconds.signum())) { [self] in
      timer = nil
      act(on: Self.noSocket)
    }
  }

  /// Lets libcurl act on a socket, unless the server has closed it while a request was on its way.
  private func examine(_ socket: Int32, looks: Int = 0) {
    guard let key = unanswered[socket], let handle = handles[key], handle.keptSocket == socket
    else { return act(on: socket) }
    let crossing = Crossing(on: socket)
    if crossing == .undecided, looks < Self.crossingLooksMax {
      watcher?.watch(socket, reading: false, writing: false)
      after(Self.crossingPause) { [self] in
        if unanswered[socket] == key, handles[key] === handle { examine(socket, looks: looks + 1) }
      }
      return
    }
    if crossing != .quiet { unanswered[socket] = nil }
    if crossing == .refused { return sendOnNewConnection(handle.request) }
    if looks > 0 { watcher?.watch(socket, reading: true, writing: writing.contains(socket)) }
    act(on: socket)
  }

  private func sendOnNewConnection(_ request: OutboundRequest) {
    detach(request)
    request.needsNewConnection = true
    start(request)
  }

  private func act(on socket: Int32) {
    guard watcher != nil, let library = unsafe library else { return }
    var count: Int32 = 0
    _ = unsafe library.socketAction(multi, socket, 0, &count)
    while let message = unsafe library.infoRead(multi, &count)?.pointee {
      let key = unsafe UInt(bitPattern: message.easy)
      if let handle = abandoned.removeValue(forKey: key) {
        _ = unsafe library.multiRemove(multi, handle.easy)
      }
      guard let handle = handles[key] else { continue }
      handle.hasEnded = true
      events.append((handle, .end(handle.failure(code: unsafe message.result))))
    }
    eventBytes = 0
    for (handle, event) in exchange(&events, with: []) where handle.request.handle === handle {
      deliver(event, of: handle)
    }
    if isClosing { close() }
  }

  private func deliver(_ event: OutboundRequest.Event, of handle: CurlHandle) {
    let request: OutboundRequest = handle.request
    switch event {
    case .head(let head):
      if 300..<400 ~= head.status { redirect(request, by: head) } else { request.onEvent?(event) }
    case .body: request.onEvent?(event)
    case .end where handle.hasMetStaleConnection: sendOnNewConnection(request)
    case .end(let failure): end(request, failure)
    }
  }

  /// libcurl itself would take configured fields to any host.
  private func redirect(_ request: OutboundRequest, by head: OutboundRequest.Head) {
    let location: String = head.fields["location"] ?? ""
    let next: RemoteURL? = request.url.resolving(location)
    let keepsMethod: Bool = request.method == .get || head.status == 307 || head.status == 308
    guard let next, keepsMethod, request.redirectCount < Self.redirectsMax else {
      let place: String = next == nil ? "another origin" : "another path"
      let reason = "it redirects to \(place) with status \(head.status): configure the final URL"
      return end(request, OutboundRequest.Failure(reason: reason, mayHaveArrived: true))
    }
    detach(request)
    request.url = next
    request.redirectCount += 1
    start(request)
  }

  private func end(_ request: OutboundRequest, _ failure: OutboundRequest.Failure?) {
    detach(request)
    request.onEvent.take()?(.end(failure))
  }

  private func detach(_ request: OutboundRequest) {
    guard let handle = request.handle else { return }
    request.handle = nil
    handle.lookupTimer.take()?.cancel()
    handles[handle.key] = nil
    if handle.wouldWaitForLookup, !handle.hasEnded {
      abandoned[handle.key] = handle
    } else {
      _ = unsafe library?.multiRemove(multi, handle.easy)
    }
  }
}
