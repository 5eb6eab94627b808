import Aloft
import AloftFigures
import AloftJWT

/// Keeps the key set of `--jwks URL` current. A failed fetch leaves the former keys in use.
final class KeyFetcher: LoopBound, @unchecked Sendable {
  private static let bytesMax: Int = 1 << 20
  /// A lookup alone takes five seconds for each name server that is down.
  private static let timeout: Duration = .seconds(20)
  /// Anybody can send a token with an unknown key, and must not flood the issuer by that.
  private static let demandLimit: RateLimit? = RateLimit("2/20s")

  private let gateway: Gateway
  private let url: RemoteURL
  private let interval: Duration
  private var request: OutboundRequest?
  private var waiters: [CheckedContinuation<Void, Never>] = []
  private var timer: LoopTimer?
  private var demandsFullAt: Duration = .zero
  private var failureCount: Int = 0
  private var fetchCount: UInt64 = 0
  /// The text of the keys in use, and when the issuer last served it.
  private var current: (json: [UInt8], time: Duration)?
  private var faults: [String] = []
  private var failure: String?

  init(_ url: RemoteURL, every interval: Duration, _ gateway: Gateway) {
    self.url = url
    self.interval = interval
    self.gateway = gateway
  }

  var hasKeys: Bool { current != nil }
  /// Its first fetch has not ended.
  var isStarting: Bool { fetchCount == 0 }
  var warnings: [String] { faults + [failure].compactMap { $0 } }

  var readings: [Reading] {
    let age = Int((gateway.now - (current?.time ?? .zero)).components.seconds)
    return [
      .total("mcp_jwks_fetches", fetchCount, "Requests for the issuer's keys."),
      .level("mcp_jwks_failed", failure == nil ? 0 : 1, "1 if the last request for keys failed."),
      .level("mcp_jwks_age_seconds", age, "Time since the keys were last fetched."),
    ]
  }

  /// Any thread: no key fits a token. Returns after a fetch, or at once if none is allowed now.
  func demand() async {
    await withCheckedContinuation { waiter in
      gateway.onLoop { [self] in
        if request == nil, Self.demandLimit?.take(&demandsFullAt, now: gateway.now) == nil {
          fetch()
        }
        if request == nil { waiter.resume() } else { waiters.append(waiter) }
      }
    }
  }

  func fetch() {
    guard request == nil, !gateway.isClosed else { return }
    timer.take()?.cancel()
    let accepted: String = "application/jwk-set+json, application/json"
    let next = OutboundRequest(.get, url, fields: ["accept": accepted])
    next.timeout = Self.timeout
    // Without TLS a proxy could answer with keys of its own.
    next.allowsProxy = url.isSecure
    request = next
    var body: [UInt8] = []
    gateway.curl.send(next) { [self] event in
      switch event {
      case .head(let head): if !head.isSuccess { ended("it answers with status \(head.status)") }
      case .body(let bytes):
        body += bytes
        if body.count > Self.bytesMax { ended("its response has more than 1 MiB") }
      case .end(let failure): ended(failure?.reason ?? adopt(body))
      }
    }
  }

  func stop() {
    timer.take()?.cancel()
    request.take().map(gateway.curl.cancel)
    for waiter in exchange(&waiters, with: []) { waiter.resume() }
  }

  /// Returns why the text is no key set; nil if it is one.
  private func adopt(_ json: [UInt8]) -> String? {
    if json != current?.json {
      guard let keys = try? JWTKeySet(usableKeysIn: json, name: url.origin) else {
        return "it serves no set of up to 100 keys; give the issuer's jwks_uri"
      }
      for fault in keys.faults where !faults.contains(fault) { say("warning: \(fault)") }
      faults = keys.faults
      let loss: BearerTokens.Loss = gateway.team.tokens.replace(keys)
      for client in gateway.listeners.values where client.principal.map(loss.concerns) == true {
        client.endSubscriptions()
      }
    }
    current = (json, gateway.now)
    return nil
  }

  private func ended(_ reason: String?) {
    fetchCount += 1
    if reason == nil, failure != nil { say("the issuer's keys have been fetched again") }
    let effect: String = hasKeys ? "the former keys stay" : "no JWT is admitted yet"
    failure = reason.map { "no keys from \(url.origin), so \(effect): \($0)" }
    failureCount = reason == nil ? 0 : failureCount + 1
    if let failure, failureCount.nonzeroBitCount == 1 { gateway.report(failure, of: "--jwks") }
    stop()
    let pause: Duration = reason == nil ? interval : .milliseconds(500 << min(failureCount, 6))
    timer = gateway.curl.after(min(pause, interval)) { [self] in fetch() }
  }
}
