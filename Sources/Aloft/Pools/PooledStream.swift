internal import AloftEngine
internal import AloftSystem
import Synchronization

/// Follows the requests and answers of a pooled ``AsyncConnection``, to tell its pool whether the
/// next borrower could get an answer that isn't its own.
///
/// More writes than reads are a reason for doubt, but some protocols leave writes unanswered. So a
/// lease that is dropped then is reviewed by the pool's ``UpstreamHabits``.
final class PooledStream: @unchecked Sendable {
  // @unchecked: the variables are touched under the lock; all else is immutable.

  /// A write that has had no answer for this long is taken to get none.
  private static let quietMs: UInt64 = 500

  private let watch: ResourceWatch
  private let habits: UpstreamHabits
  /// Without framing, a read says nothing about how much of an answer is still to come.
  private let isFramed: Bool
  private let lock: Lock = .init()
  private var exchange: Exchange = .init()
  private var unanswered: Int = 0
  private var hasUnread: Bool = false
  /// The last words that `habits` was told get an answer. All loops would contend for its lock.
  private var answeredWords: UInt64 = 0
  /// The last exchange after which it was lent again with writes unanswered.
  private var trusted: Exchange?
  /// Of the lease for which it is kept aside.
  private var verdict: ResourceWatch.Verdict?
  private var filter: LateAnswerFilter?
  /// The stream whose messages the filter holds.
  private var holder: ConnectionStream?
  /// A late answer has come during another lease, so no further message can be trusted.
  private var isSpoiled: Bool = false

  init(_ member: PoolMember, isFramed: Bool) {
    watch = member.watch
    habits = member.habits
    self.isFramed = isFramed
    watch.addReview { [weak self] verdict in
      if let self { review(verdict) } else { verdict(false) }
    }
  }

  // MARK: From the stream

  /// On the loop, before the writer goes on.
  func wrote(_ bytes: [UInt8]) {
    lock.withLock {
      if exchange.reads > 0 {
        let earlier: UInt64 = unanswered > 0 ? exchange.earlierWords | exchange.words : 0
        exchange = Exchange(earlierWords: earlier)
      }
      exchange.add(bytes)
      unanswered += 1
      filter?.wrote()
    }
    watch.answers.store(.outstanding, ordering: .releasing)
  }

  /// On the loop, before the reader goes on. `hasMore`: further messages have arrived.
  func read(hasMore: Bool) {
    var waiting: ResourceWatch.Verdict?
    let isOutstanding: Bool = lock.withLock {
      // A reader has outlived its lease.
      waiting = verdict.take()
      if exchange.words != 0 {
        if exchange.reads == 0, exchange.words != answeredWords {
          answeredWords = exchange.words
          habits.noteAnswered(Exchange(words: exchange.words))
        }
        if unanswered == 0 { habits.noteLongAnswer() }
      }
      exchange.reads += 1
      unanswered = isFramed ? max(unanswered - 1, 0) : 0
      hasUnread = hasMore
      return unanswered > 0 || hasMore
    }
    let atBest: ResourceWatch.Answers = isFramed ? .allRead : .unknown
    watch.answers.store(isOutstanding ? .outstanding : atBest, ordering: .releasing)
    watch.tellCheck(hasUnread: hasMore)
    waiting?(false)
  }

  /// On the loop: a message has arrived that nobody waits for.
  func arrivedUnawaited() {
    let waiting: ResourceWatch.Verdict? = lock.withLock {
      hasUnread = true
      if verdict != nil { habits.noteAnswered(exchange) }
      if unanswered == 0, let mistaken = trusted.take() { habits.noteAnswered(mistaken) }
      return verdict.take()
    }
    watch.answers.store(.outstanding, ordering: .releasing)
    watch.arrivedUnawaited()
    waiting?(false)
  }

  /// Any thread: a read or a write is cancelled. Its borrower may catch that and end the lease as
  /// sound, while the answer is still under way.
  func interrupted() { watch.evict() }

  /// On the loop: a borrower has waited for an answer in vain, so its writes are a request.
  func gaveUp() {
    lock.withLock {
      if exchange.words != 0 { habits.noteAnswered(Exchange(words: exchange.words)) }
    }
  }

  /// On the loop: no further message will arrive.
  func ended() {
    release()
    lock.withLock { verdict.take() }?(false)
  }

  // MARK: A lease that is dropped

  private func review(_ verdict: @escaping ResourceWatch.Verdict) {
    let advice: UpstreamHabits.Advice = lock.withLock {
      guard !hasUnread, holder == nil else { return .close }
      let advice: UpstreamHabits.Advice = habits.advice(after: exchange, isFramed: isFramed)
      switch advice {
      case .close: break
      case .wait: self.verdict = verdict
      case .lendFiltered, .lend: trust(isFiltered: advice == .lendFiltered)
      }
      return advice
    }
    guard advice == .wait else { return verdict(advice != .close) }
    Task.detached {
      try? await Task.sleep(for: .milliseconds(Self.quietMs))
      self.endWait()
    }
  }

  private func endWait() {
    var isSound: Bool = false
    let waiting: ResourceWatch.Verdict? = lock.withLock {
      guard verdict != nil else { return nil }
      isSound = habits.noteQuiet(exchange)
      if isSound { trust(isFiltered: isFramed) }
      return verdict.take()
    }
    waiting?(isSound)
  }

  /// Under the lock: the writes so far are taken to get no further answer.
  private func trust(isFiltered: Bool) {
    if isFiltered, filter == nil { filter = LateAnswerFilter() }
    filter?.leaseEnded(unanswered: isFiltered ? unanswered : 0)
    trusted = exchange
    exchange = Exchange()
    unanswered = 0
    watch.answers.store(.allRead, ordering: .releasing)
  }

  // MARK: The next answer

  /// Whether arriving messages go to ``hold(_:of:)``.
  var isFiltering: Bool { lock.withLock { filter != nil && verdict == nil || isSpoiled } }

  /// On the loop: takes a message that the stream gets back later, unless it is a late answer.
  func hold(_ message: [UInt8], of stream: ConnectionStream) {
    var pause: Duration?
    let isDue: Bool = lock.withLock {
      guard filter != nil else { return false }
      if holder == nil { pause = filter?.waited }
      holder = stream
      filter?.hold(message)
      return filter?.isFull == true || filter?.ownWrites == 0
    }
    if isDue { return release() }
    guard let pause else { return }
    let timer: TimerID? = AloftEngine.EventLoop.current?.startTimer(
      afterMilliseconds: Self.quietMs + pause.limitMilliseconds
    ) { [weak self] in self?.release() }
    if timer == nil { release() }
  }

  /// On the loop: ends the filter's work, if it holds messages.
  private func release() {
    var ended: LateAnswerFilter?
    var earlier: Exchange?
    let stream: ConnectionStream? = lock.withLock {
      guard holder != nil else { return nil }
      ended = filter.take()
      earlier = trusted
      return holder.take()
    }
    guard let stream, let ended, let earlier else { return }
    let isUnasked: Bool = ended.ownWrites == 0
    if ended.finding == .clean { habits.noteComplete(earlier) }
    guard isUnasked || ended.finding == .late else { return stream.receive(ended.passed) }
    habits.noteAnswered(earlier)
    lock.withLock { isSpoiled = true }
    // Before the borrower goes on, and ends its lease.
    watch.evict()
    if !isUnasked { stream.receive(ended.passed) }
    stream.fail(AloftError(.closed, "an answer to an earlier lease of the connection came late"))
  }
}
