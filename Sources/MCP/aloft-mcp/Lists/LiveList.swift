import Aloft
import AloftMCP

/// One list of a process that serves clients. Their calls may have changed it, so the process is
/// asked each time. While it is slow they get its last answer, and hear when that was outdated.
final class LiveList {
  struct Key: Hashable {
    let kind: ListKind
    let variant: ListVariant
  }

  /// Requests in a row that a silent process gets without a client asking again.
  private static let attemptsMax: Int = 30
  /// A slow list that differs each time must not keep its clients listing.
  private static let announcementPause: Duration = .seconds(10)

  private let key: Key
  private let server: Upstream
  private var last: Listing?
  /// What clients have been given in place of an answer.
  private var substitute: Listing?
  private var pendingCount: Int = 0
  private var isSlow: Bool = false
  private var announcedAt: Duration?
  private var reported: Set<String> = []

  init(_ key: Key, of server: Upstream) {
    self.key = key
    self.server = server
  }

  /// - Parameters:
  ///   - call: the client's request.
  ///   - send: gives a request to the process.
  ///   - announce: tells the process's clients that the list has changed.
  ///   - completion: gets nil if no list is known.
  func fetch(
    for call: Call, send: @escaping (Call) -> Void, announce: @escaping () -> Void,
    completion: @escaping (Listing?) -> Void
  ) {
    let cached: Listing? = server.lists.known(key.kind, key.variant)
    let hasFallback: Bool = key.kind != .tasks && last ?? cached != nil
    let time: Duration = hasFallback ? ListWaiter.refreshTime : ListWaiter.firstTime
    let isOverdue: Bool = isSlow && pendingCount > 0
    var hasEnded: Bool = false
    let waiter = ListWaiter(for: isOverdue ? .zero : time, on: server.gateway.loop) { [self] in
      if !hasEnded {
        report(["a process is slow to answer \(key.kind.method): clients get the last known list"])
        isSlow = true
        substitute = last ?? cached ?? Listing()
      }
      completion(last ?? cached)
    }
    if isOverdue { return }
    pendingCount += 1
    read(for: call, send: send, attempt: 1) { [self] outcome in
      pendingCount -= 1
      hasEnded = true
      if store(outcome) { announce() }
      waiter.finish()
    }
  }

  private func read(
    for call: Call, send: @escaping (Call) -> Void, attempt: Int,
    completion: @escaping (ListRequest.Outcome) -> Void
  ) {
    let request = ListRequest(
      key.kind, of: server, params: call.params, for: call.request, send: send)
    var isLate: Bool = false
    // Left to `--silence`, it would end a process that is only busy with a long call.
    let limit: Duration = server.gateway.options.limits.start / 2
    let timer: LoopTimer? = try? server.gateway.loop.schedule(after: limit) {
      isLate = true
      request.cancel()
    }
    request.start { [self] outcome in
      timer?.cancel()
      guard isLate, attempt < Self.attemptsMax else { return completion(outcome) }
      read(for: call, send: send, attempt: attempt + 1, completion: completion)
    }
  }

  /// Returns whether clients are to be told of a change.
  private func store(_ outcome: ListRequest.Outcome) -> Bool {
    isSlow = false
    switch outcome {
    case .failure(let complaint):
      report(["\(key.kind.method) fails: \(complaint)"])
      return false
    case .success(let listing):
      last = listing
      report(listing.faults)
      guard let given = substitute.take(), given != listing, key.kind != .tasks else {
        return false
      }
      let now: Duration = server.gateway.now
      if let announcedAt, now - announcedAt < Self.announcementPause { return false }
      announcedAt = now
      return true
    }
  }

  private func report(_ faults: [String]) {
    for fault in faults where !reported.contains(fault) && !server.lists.warnings.contains(fault) {
      server.report(fault)
    }
    reported = Set(faults)
  }
}

extension [LiveList.Key: LiveList] {
  /// The list for a key, which is added if it is new.
  mutating func list(_ key: LiveList.Key, of server: Upstream) -> LiveList {
    if let known = self[key] { return known }
    if count >= ListCache.variantsMax { removeAll() }
    let list = LiveList(key, of: server)
    self[key] = list
    return list
  }
}
