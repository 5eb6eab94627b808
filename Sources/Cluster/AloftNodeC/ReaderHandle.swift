import AloftC
import AloftCluster
import AloftEngine
import AloftSession
import CAloft

/// What an `aloft_reader` points to.
@safe
final class ReaderHandle: OpaqueObject, TopicConsumer, @unchecked Sendable {
  // @unchecked: what changes is touched on its loop alone, which each entry point checks.
  private enum State {
    case opening
    /// The program has yet to take the gap before the reader's first position.
    case atGap(TopicReader)
    case reading(TopicReader)
    case over
  }

  static var parameter: StaticString { "reader" }

  private let route: TopicRoute
  private let spec: TopicSpec
  private let app: Callbacks<aloft_reader_callbacks>
  private let loop: EventLoop
  private var state: State = .opening

  init(
    _ route: TopicRoute, _ spec: TopicSpec, after cursor: TopicCursor?,
    _ app: Callbacks<aloft_reader_callbacks>
  ) throws(AloftError) {
    guard unsafe app.functions.on_event != nil else { throw .null("on_event") }
    guard unsafe app.functions.on_gap != nil else { throw .null("on_gap") }
    guard let loop = EventLoop.current else { throw Self.wrongThread() }
    self.route = route
    self.spec = spec
    self.app = app
    self.loop = loop
    open(after: cursor)
  }

  private static func wrongThread(isLogged: Bool = true) -> AloftError {
    .wrongThread("a reader belongs to one event loop: use aloft_execute", isLogged: isLogged)
  }

  func resume() throws(AloftError) {
    guard loop.isCurrent else { throw Self.wrongThread(isLogged: !loop.hasEnded) }
    switch state {
    case .reading(let reader): reader.resume()
    case .atGap: loop.executeUnrefused { self.offerGap() }
    case .opening, .over: break
    }
  }

  func close() throws(AloftError) {
    guard loop.isCurrent || !loop.isRunning else { throw Self.wrongThread() }
    switch exchange(&state, with: .over) {
    case .atGap(let reader), .reading(let reader):
      // After the loop's end, several threads may close readers of one group.
      nonisolated(unsafe) let reader: TopicReader = reader
      loop.executeSurely { unsafe reader.close() }
    case .opening, .over: break
    }
    unsafe try Self.takeBack(pointer)
  }

  private func open(after cursor: TopicCursor?) {
    state = .opening
    route.open(spec, after: cursor.map { [$0] } ?? [], on: loop) { [self] outcome, opened in
      guard case .opening = state else { return }
      guard let opened, let feed = opened.feed else { return fail(outcome) }
      let first: TopicCursor = opened.bounds.resolve(cursor, else: .oldest)
      let reader = TopicReader(feed, after: first, on: loop, self)
      if !opened.bounds.hasGap(after: cursor) { return begin(reader) }
      state = .atGap(reader)
      offerGap()
    }
  }

  private func begin(_ reader: TopicReader) {
    state = .reading(reader)
    reader.resume()
  }

  private func offerGap() {
    guard case .atGap(let reader) = state, takesGap(before: reader.position, of: reader),
      case .atGap = state
    else { return }
    begin(reader)
  }

  private func takesGap(before number: UInt64, of reader: TopicReader) -> Bool {
    let cursor = aloft_cursor(epoch: reader.cursor.epoch, number: number - 1)
    return unsafe app.functions.on_gap?(cursor, app.context) != Int32(ALOFT_EAGAIN)
  }

  func take(_ batch: TopicBatch, from reader: TopicReader) -> Bool {
    for event in batch.events {
      guard case .reading = state else { return false }
      if event.number != reader.position {
        guard takesGap(before: event.number, of: reader), case .reading = state else {
          return false
        }
        reader.move(behind: event.number - 1, proof: nil)
      }
      if batch.revocations[event.number] != nil {
        reader.move(behind: event.number, proof: event.proof)
        continue
      }
      let cursor = aloft_cursor(epoch: reader.cursor.epoch, number: event.number)
      let status: Int32? = unsafe event.bytes.withUnsafeBytes {
        unsafe app.functions.on_event?(cursor, $0.baseAddress, $0.count, app.context)
      }
      if status == Int32(ALOFT_EAGAIN) { return false }
      reader.move(behind: event.number, proof: event.proof)
      if reader.isTimeUp { break }
    }
    return true
  }

  func ended(_ reason: SessionCode) {
    guard case .reading(let reader) = state else { return }
    // The next topic of this name follows, behind a gap.
    if reason.isAbsent { return open(after: reader.cursor) }
    fail(SessionOutcome(reason))
  }

  private func fail(_ outcome: SessionOutcome) {
    state = .over
    let failure: AloftError = AloftError(outcome) ?? .stopped
    unsafe app.functions.on_ended?(Int32(failure.report()), app.context)
  }
}
