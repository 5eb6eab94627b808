import AloftSystem
import Synchronization

/// Looks up the addresses behind hosts' names, off the loops: getaddrinfo(3) blocks for as long
/// as the name servers take, which may be half a minute.
///
/// Each name has a thread of its own, up to 256, so that a slow one holds up no other. The threads
/// end when there is nothing to look up. Requests for a name that is being looked up share the
/// answer. **Threads**: any.
package final class HostNames: Sendable {
  package static let shared = HostNames()

  /// Why a name has no address.
  package struct Failure: Hashable, Sendable, CustomStringConvertible, ExpressibleByStringLiteral {
    /// In the system's words.
    package let description: String
    /// To try again may help.
    package let isTemporary: Bool

    package init(_ description: String, isTemporary: Bool) {
      self.description = description
      self.isTemporary = isTemporary
    }

    package init(stringLiteral text: String) { self.init(text, isTemporary: false) }
  }

  /// Names a call of `find` that waits for its answer.
  package struct Request: Sendable {
    fileprivate let host: String
    fileprivate let number: UInt64
  }

  package enum Answer: Hashable, Sendable {
    /// In the order in which they are to be tried (RFC 6724), with the port that was asked for.
    case found([SocketAddress])
    case failed(Failure)

    /// Where to listen, if the host is this machine: at the first address of IPv4, because clients
    /// that know only that are more frequent than the others. Nil if there is none.
    package var preferred: SocketAddress? {
      guard case .found(let all) = self else { return nil }
      return all.first { !$0.host.utf8.contains(UInt8(ascii: ":")) } ?? all.first
    }
  }

  private struct Waiter {
    let port: UInt16
    let tell: @Sendable (Answer) -> Void
  }

  private struct State {
    /// By the numbers of their requests, for each name that is queued or being looked up.
    var waiting: [String: [UInt64: Waiter]] = [:]
    var queue: [String] = []
    var threads = 0
    var requests: UInt64 = 0
  }

  /// As `startThread`.
  package typealias Start = @Sendable (@escaping @Sendable () -> Void) -> Int32

  private let threadsMax: Int
  private let state = Mutex(State())
  private let start: Start
  private let lookUp: @Sendable (String) -> Answer

  /// - Parameter lookUp: for tests; it may block.
  package convenience init(
    _ lookUp: @escaping @Sendable (String) -> Answer = { HostNames.ask($0) }
  ) {
    self.init(threadsMax: 256, start: { startThread(named: "aloft-resolver", $0) }, lookUp: lookUp)
  }

  package init(
    threadsMax: Int, start: @escaping Start, lookUp: @escaping @Sendable (String) -> Answer
  ) {
    self.threadsMax = threadsMax
    self.start = start
    self.lookUp = lookUp
  }

  /// Has `answer` called on the loop with the addresses behind this one; at once, and with nothing
  /// but itself, for an IP literal or a path. Never after the loop's end.
  /// - Returns: nil if it has been called.
  @discardableResult
  package func find(
    _ address: SocketAddress, on loop: EventLoop, _ answer: @escaping (Answer) -> Void
  ) -> Request? {
    guard case .ip(let host, let port) = address, address.isName else {
      answer(.found([address]))
      return nil
    }
    // Used on the loop alone, where it's called and let go of.
    nonisolated(unsafe) let answer = answer
    let waiter = Waiter(port: port) { found in
      loop.executeUnrefused { unsafe answer(found) }
    }
    let (number, isThreadMissing) = state.withLock { (state: inout State) -> (UInt64, Bool) in
      let isNew: Bool = state.waiting[host] == nil
      state.requests += 1
      let number: UInt64 = state.requests
      state.waiting[host, default: [:]][number] = waiter
      if isNew { state.queue.append(host) }
      guard isNew, state.threads < threadsMax else { return (number, false) }
      state.threads += 1
      return (number, true)
    }
    if isThreadMissing { addThread(for: host) }
    return Request(host: host, number: number)
  }

  /// On the request's loop: nobody waits for its answer any more, which may be on its way all the
  /// same.
  package func withdraw(_ request: Request) {
    // Released outside the lock.
    _ = state.withLock { (state: inout State) -> Waiter? in
      state.waiting[request.host]?.removeValue(forKey: request.number)
    }
  }

  private func addThread(for host: String) {
    let status: Int32 = start { [self] in work() }
    guard status != 0 else { return }
    let failed: [UInt64: Waiter]? = state.withLock { (state: inout State) -> [UInt64: Waiter]? in
      state.threads -= 1
      // Another thread may have taken it meanwhile.
      guard let place = state.queue.lastIndex(of: host) else { return nil }
      state.queue.remove(at: place)
      return state.waiting.removeValue(forKey: host)
    }
    let text: String = "no thread can be started to look it up: \(describeErrno(status))"
    tell(failed, .failed(Failure(text, isTemporary: true)))
  }

  private func tell(_ waiters: [UInt64: Waiter]?, _ answer: Answer) {
    guard let waiters else { return }
    for number in waiters.keys.sorted() {
      if let waiter = waiters[number] { waiter.tell(answer.with(port: waiter.port)) }
    }
  }

  /// The same for a thread that may block, as when a program starts.
  package func findNow(_ address: SocketAddress) -> Answer {
    guard case .ip(let host, let port) = address, address.isName else { return .found([address]) }
    return lookUp(host).with(port: port)
  }

  /// Until there is nothing more to look up.
  private func work() {
    while let host = nextHost() {
      let answer = lookUp(host)
      tell(state.withLock { $0.waiting.removeValue(forKey: host) }, answer)
    }
  }

  /// The first in the queue that somebody still waits for. With nil the thread counts as ended.
  private func nextHost() -> String? {
    state.withLock { (state: inout State) -> String? in
      var passed: Int = 0
      defer { state.queue.removeFirst(passed) }
      for host in state.queue {
        passed += 1
        if state.waiting[host]?.isEmpty == false { return host }
        state.waiting[host] = nil
      }
      state.threads -= 1
      return nil
    }
  }

  /// What is wrong with a host that is no IP literal; nil when somebody may know it by that name.
  package static func problem(of host: String) -> String? {
    if host.utf8.contains(UInt8(ascii: ":")) {
      return "an IPv6 address must have eight groups of up to four hexadecimal digits, or :: once "
        + "in place of some"
    }
    let name = host.hasSuffix(".") ? host.dropLast() : host[...]
    let labels = name.split(separator: ".", omittingEmptySubsequences: false)
    // No name's last part is a number (RFC 1123, 2.1). The system reads one as an address of old:
    // 10.1 as 10.0.0.1.
    if let last = labels.last, labels.count > 1 || UInt32(last) != nil,
      !last.isEmpty, last.utf8.allSatisfy({ (0x30...0x39).contains($0) })
    {
      return "an IPv4 address must have four numbers from 0 to 255"
    }
    let isName = labels.allSatisfy {
      (1...63).contains($0.utf8.count) && $0.utf8.allSatisfy(isOfName)
    }
    if isName, name.utf8.count <= 253 { return nil }
    return "a host name must consist of ASCII letters, digits and dashes, with dots between its "
      + "parts; one with other letters has such a form, too, as xn--bcher-kva.example"
  }

  /// Containers' names have underscores, too.
  private static func isOfName(_ byte: UInt8) -> Bool {
    switch byte {
    case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "A")...UInt8(ascii: "Z"),
      UInt8(ascii: "0")...UInt8(ascii: "9"), UInt8(ascii: "-"), UInt8(ascii: "_"):
      true
    default: false
    }
  }

  /// Asks the system, whatever it takes.
  private static func ask(_ host: String) -> Answer {
    if let problem = problem(of: host) { return .failed(Failure(problem, isTemporary: false)) }
    var hints = unsafe addrinfo()
    unsafe hints.ai_family = AF_UNSPEC
    unsafe hints.ai_socktype = Int32(SOCK_STREAM.rawValue)
    var first: UnsafeMutablePointer<addrinfo>?
    let status = unsafe getaddrinfo(host, nil, &hints, &first)
    guard status == 0 else {
      let text =
        status == EAI_SYSTEM ? describeErrno(errno) : unsafe String(cString: gai_strerror(status))
      return .failed(Failure(text, isTemporary: status == EAI_AGAIN))
    }
    defer { unsafe freeaddrinfo(first) }
    var found: [SocketAddress] = []
    var next = unsafe first
    while let entry = unsafe next {
      if let address = unsafe literal(entry.pointee), !found.contains(address) {
        found.append(address)
      }
      unsafe next = unsafe entry.pointee.ai_next
    }
    return found.isEmpty ? .failed("it has no address") : .found(found)
  }

  /// With the scope, if it has one.
  private static func literal(_ entry: addrinfo) -> SocketAddress? {
    unsafe withUnsafeTemporaryAllocation(of: CChar.self, capacity: Int(NI_MAXHOST)) { text in
      let status = unsafe getnameinfo(
        entry.ai_addr, entry.ai_addrlen, text.baseAddress, socklen_t(text.count), nil, 0,
        NI_NUMERICHOST)
      return status == 0 ? .ip(host: unsafe String(cString: text.baseAddress!), port: 0) : nil
    }
  }
}

extension HostNames.Answer {
  fileprivate func with(port: UInt16) -> Self {
    guard case .found(let addresses) = self else { return self }
    return .found(
      addresses.map { address in
        guard case .ip(let host, _) = address else { return address }
        return .ip(host: host, port: port)
      })
  }
}

extension SocketAddress {
  /// Whether the host has to be looked up: it's neither an IP literal nor a path.
  package var isName: Bool {
    guard case .ip(let host, _) = self else { return false }
    var bytes = in6_addr()
    // A scope stands behind the literal.
    let literal = host.split(separator: "%", maxSplits: 1, omittingEmptySubsequences: false)[0]
    return unsafe literal.withCString { text in
      unsafe inet_pton(AF_INET, text, &bytes) != 1 && inet_pton(AF_INET6, text, &bytes) != 1
    }
  }
}
