import Aloft
import AloftSystem
import NodeCommands

/// One transfer of libcurl. Its callbacks only record events, because libcurl isn't reentrant.
@safe
final class CurlHandle {
  /// With the lookup, which takes five seconds for each name server that is down.
  static let connectTime: Duration = .seconds(15)
  /// libcurl doesn't know how long a record lives, and a server's container may be made anew.
  private static let lookupSecondsMax: Int = 2
  /// A busy connection must not keep calls at a former address for ever.
  private static let connectionSecondsMax: Int = 30
  /// Uvicorn and Node close a connection after 5 s, and a call that crossed that would be lost.
  private static let idleSecondsMax: Int = 3
  private static let headBytesMax: Int = 256 << 10
  /// `CURL_ERROR_SIZE`.
  private static let errorBytes: Int = 256
  /// `CURL_HTTP_VERSION_1_1`.
  private static let http11: Int = 2
  /// `CURLE_COULDNT_RESOLVE_PROXY`.
  private static let unknownProxy: Int32 = 5

  let request: OutboundRequest
  let easy: LibCurl.Handle
  /// Ends a lookup that takes too long, where libcurl can't.
  var lookupTimer: LoopTimer?
  /// libcurl has reported its end.
  var hasEnded: Bool = false
  /// The kept connection was closed or too old, and nothing has been sent.
  private(set) var hasMetStaleConnection: Bool = false
  /// That of the kept connection on which it is sent, until something is read from it.
  var keptSocket: Int32?
  private let library: LibCurl
  private unowned let client: CurlClient
  private let trust: TrustStore.Snapshot
  private let error: UnsafeMutablePointer<CChar>
  private var fieldList: LibCurl.Handle = nil
  private var head = OutboundRequest.Head()
  private var headBytes: Int = 0
  private var hasHead: Bool = false
  private var attemptCount: Int = 0
  private var hasAddress: Bool = false
  /// The sockets that libcurl has opened for the next attempt.
  private var opened: [Int32] = []
  /// That of the current attempt.
  private var socket: Int32?

  /// Nil if libcurl refuses a value, or has no memory.
  init?(_ request: OutboundRequest, _ library: LibCurl, _ client: CurlClient) {
    self.request = request
    self.client = client
    trust = client.trust.snapshot
    unsafe self.library = library
    unsafe easy = library.easyInit()
    unsafe error = .allocate(capacity: Self.errorBytes)
    unsafe error.initialize(repeating: 0, count: Self.errorBytes)
    guard setMessage() else { return nil }
    setConnection()
    setCallbacks()
    setAuthorities()
  }

  deinit {
    unsafe library.easyCleanup(easy)
    unsafe library.listFree(fieldList)
    unsafe error.deallocate()
  }

  var key: UInt { unsafe UInt(bitPattern: easy) }

  /// Before 7.87, ending a transfer or letting it time out blocks until its lookup has returned.
  var wouldWaitForLookup: Bool { unsafe !library.leavesLookups && !hasAddress }

  func failure(code: Int32) -> OutboundRequest.Failure? {
    guard code != 0 else { return nil }
    var reason: String = unsafe String(cString: error)
    if reason.isEmpty { reason = unsafe String(cString: library.easyError(code)) }
    if isResent { reason = "the connection has ended without a response" }
    // These texts quote the variable, or what libcurl has made of it.
    if code == Self.unknownProxy || reason.hasPrefix("Unsupported proxy") {
      reason =
        "the proxy in \(proxyVariable) can't be used: check its scheme, host and port, "
        + "and write a password's special characters as in URLs, such as %23 for #"
    }
    return OutboundRequest.Failure(
      reason: Redaction.apply(to: reason), mayHaveArrived: attemptCount > 0)
  }

  /// The first that is set of those that libcurl reads.
  private var proxyVariable: String {
    let own: [String] = request.url.isSecure ? ["https_proxy", "HTTPS_PROXY"] : ["http_proxy"]
    return (own + ["all_proxy"]).first { ServerDefinition.inherited[$0]?.isEmpty == false }
      ?? "ALL_PROXY"
  }

  /// libcurl sends a request again if a reused connection ends without a response, although the
  /// server may have acted on it.
  private var isResent: Bool { attemptCount > 1 && request.method == .post }

  private func setMessage() -> Bool {
    // In libcurl's notation `name:` removes a field of its own, and `name;` is an empty one.
    var lines: [String] = ["Expect:"]
    var fields: [String: String] = request.fields.filter {
      OutboundRequest.isField(name: $0.key, value: $0.value)
    }
    if let jar = request.cookies {
      let configured: String? = fields.removeValue(forKey: "cookie")
      guard unsafe jar.attach(to: easy, library, path: request.url.path, configured: configured)
      else { return false }
    }
    for (name, value) in fields {
      lines.append(value.isEmpty ? "\(name);" : "\(name): \(value)")
    }
    for line in lines {
      guard let longer = unsafe library.listAppend(fieldList, line) else { return false }
      unsafe fieldList = longer
    }
    unsafe library.set(easy, .httpHeader, pointer: fieldList)
    unsafe library.set(easy, .userAgent, pointer: "aloft-mcp/\(aloftVersion)")
    // A compressor holds a stream's events back. What is compressed all the same gets decoded.
    unsafe library.set(easy, .acceptEncoding, pointer: "identity")
    unsafe library.set(easy, .customRequest, pointer: request.method.rawValue)
    if request.method == .post {
      unsafe library.set(easy, .postFieldSize, number: request.body.count)
      guard unsafe library.set(easy, .copyPostFields, pointer: request.body) else { return false }
    }
    return unsafe library.set(easy, .url, pointer: request.url.text)
  }

  private func setConnection() {
    let numbers: [(LibCurl.Option, Int)] = [
      (.httpVersion, Self.http11), (.noSignal, 1), (.tcpKeepAlive, 1), (.suppressConnectHeaders, 1),
      (.maxAgeConnection, Self.idleSecondsMax), (.maxLifetimeConnection, Self.connectionSecondsMax),
      (.dnsCacheTimeout, Self.lookupSecondsMax),
      (.freshConnect, request.needsNewConnection || request.closesConnection ? 1 : 0),
      (.forbidReuse, request.closesConnection ? 1 : 0),
      // Without it, cancelling a transfer waits for the resolver's thread.
      (.quickExit, 1),
    ]
    for (option, number) in numbers { unsafe library.set(easy, option, number: number) }
    if !wouldWaitForLookup { setTimeouts() }
    if !request.allowsProxy { unsafe library.set(easy, .noProxy, pointer: "*") }
  }

  /// Both count from the start of the transfer.
  private func setTimeouts() {
    let times: [(LibCurl.Option, Duration)] = [
      (.connectTimeoutMilliseconds, Self.connectTime),
      (.timeoutMilliseconds, request.timeout ?? .zero),
    ]
    for (option, time) in times {
      unsafe library.set(easy, option, number: Int(time / .milliseconds(1)))
    }
  }

  private func setAuthorities() {
    let store: TrustStore = client.trust
    if trust.authorities != nil {
      // No such folder can exist. Its name keeps libcurl from loading its defaults, and from
      // reusing a connection or a TLS session that former authorities have verified.
      let folder: String = "/dev/null/\(trust.generation)"
      for option: LibCurl.Option in [.caInfo, .proxyCAInfo] {
        unsafe library.set(easy, option, pointer: nil)
      }
      for option: LibCurl.Option in [.caPath, .proxyCAPath] {
        unsafe library.set(easy, option, pointer: folder)
      }
      let onContext: LibCurl.ContextCallback = { _, context, data in
        let handle: CurlHandle = unsafe LibCurl.object(CurlHandle.self, at: data)
        // CURLE_SSL_CACERT_BADFILE.
        return unsafe handle.trust.authorities?.apply(to: context) == true ? 0 : 77
      }
      unsafe library.set(easy, .contextFunction, pointer: LibCurl.address(of: onContext))
      return
    }
    // A bundle that libcurl has parsed before the last reload is too old.
    let age = Int((ContinuousClock.now - trust.readAt).components.seconds)
    unsafe library.set(easy, .caCacheTimeout, number: age)
    if !store.usesDefaultDirectory { unsafe library.set(easy, .caPath, pointer: nil) }
    if let directory = store.directory { unsafe library.set(easy, .caPath, pointer: directory) }
    if let file = store.file {
      unsafe library.set(easy, .caInfo, pointer: file)
      unsafe library.set(easy, .proxyCAInfo, pointer: file)
    }
  }

  private func setCallbacks() {
    let onHeader: LibCurl.DataCallback = { bytes, _, count, data in
      let line: [UInt8] = unsafe Array(UnsafeRawBufferPointer(start: bytes, count: count))
      return unsafe LibCurl.object(CurlHandle.self, at: data).received(line: line) ? count : 0
    }
    let onBody: LibCurl.DataCallback = { bytes, _, count, data in
      let handle: CurlHandle = unsafe LibCurl.object(CurlHandle.self, at: data)
      let piece: [UInt8] = unsafe Array(UnsafeRawBufferPointer(start: bytes, count: count))
      return handle.client.record(.body(piece), of: handle) ? count : 0
    }
    let onRequest: LibCurl.RequestCallback = { data, address, _, port, localPort in
      let text: String = unsafe address.map { unsafe String(cString: $0) } ?? ""
      let ends = KeptConnections.Ends(address: text, port: port, localPort: localPort)
      return unsafe LibCurl.object(CurlHandle.self, at: data).maySend(on: ends) ? 0 : 1
    }
    let onOpened: LibCurl.OpenedCallback = { data, socket, _ in
      let handle: CurlHandle = unsafe LibCurl.object(CurlHandle.self, at: data)
      handle.opened.append(socket)
      // The number may have been that of a kept connection.
      handle.client.unanswered[socket] = nil
      return handle.foundAddress() ? 0 : 1
    }
    unsafe library.set(easy, .socketOptionFunction, pointer: LibCurl.address(of: onOpened))
    unsafe library.set(easy, .headerFunction, pointer: LibCurl.address(of: onHeader))
    unsafe library.set(easy, .writeFunction, pointer: LibCurl.address(of: onBody))
    unsafe library.set(easy, .prerequestFunction, pointer: LibCurl.address(of: onRequest))
    unsafe library.set(easy, .errorBuffer, pointer: error)
    let data: [LibCurl.Option] = [
      .headerData, .writeData, .prerequestData, .socketOptionData, .contextData,
    ]
    for option in data {
      unsafe library.set(easy, option, pointer: Unmanaged.passUnretained(self).toOpaque())
    }
  }

  /// Returns false if the request has been given up during the lookup.
  private func foundAddress() -> Bool {
    if wouldWaitForLookup { setTimeouts() }
    hasAddress = true
    lookupTimer.take()?.cancel()
    return request.handle === self
  }

  /// The last step before the first byte leaves.
  private func maySend(on connection: KeptConnections.Ends) -> Bool {
    guard foundAddress() else { return false }
    keptSocket = nil
    let isKept: Bool = opened.isEmpty
    if !isKept { client.connections.add(connection, among: exchange(&opened, with: [])) }
    socket = client.connections.socket(of: connection)
    if isKept, attemptCount == 0, !request.needsNewConnection, let socket {
      hasMetStaleConnection = !client.connections.isUsable(socket)
      if hasMetStaleConnection { return false }
      keptSocket = socket
      client.unanswered[socket] = key
    }
    attemptCount += 1
    return !isResent
  }

  /// Takes a line of an interim head, the final one or the trailer. Returns false to abort.
  private func received(line bytes: [UInt8]) -> Bool {
    keptSocket = nil
    headBytes += bytes.count
    guard headBytes <= Self.headBytesMax else { return false }
    guard !hasHead else { return true }
    let line = String(decoding: bytes.prefix { $0 != 0x0D && $0 != 0x0A }, as: UTF8.self)
    if line.hasPrefix("HTTP/") {
      let status: Int? = line.split(separator: " ").dropFirst().first.flatMap { Int($0) }
      head = OutboundRequest.Head(status: status ?? 0)
    } else if let colon = line.firstIndex(of: ":") {
      let value: Substring = PlainText.Line.trimmed(line[colon...].dropFirst())
      head.fields[line[..<colon].lowercased()] = String(value)
    } else if line.isEmpty, head.status >= 200 {
      hasHead = true
      if let socket { client.connections.received(head, on: socket) }
      return client.record(.head(head), of: self)
    }
    return true
  }
}
