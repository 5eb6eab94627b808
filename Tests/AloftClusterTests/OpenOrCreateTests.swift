import AloftClientCore
import AloftEngine
import AloftSession
import AloftUV
import TestSupport
import Testing

/// The steps by which Swift and C open a named session, against answers that a test dictates.
struct OpenOrCreateTests {
  /// Answers each request at once with the next code; the last two repeat for ever.
  private final class ScriptedAccess: SessionAccess {
    private let codes: [SessionCode]
    /// `r` for a read, `c` for a create.
    private(set) var requests: String = ""

    init(_ codes: [SessionCode]) { self.codes = codes }

    private func answer(to request: Character) -> SessionOutcome {
      var index: Int = requests.count
      while index >= codes.count { index -= 2 }
      requests.append(request)
      return SessionOutcome(codes[index])
    }

    func write(
      _: Int, _: SessionOperation, expected: UInt64?, key: UInt64, milliseconds: UInt32,
      _ answer: @escaping Wrote
    ) { answer(self.answer(to: "c")) }
    func read(
      _: Int, _: SessionClientCore.Consistency, milliseconds: UInt32, _ answer: @escaping Viewed
    ) { answer(self.answer(to: "r"), nil) }

    func newID(
      name: [UInt8]?, isLocal: Bool, milliseconds: UInt32,
      _: @escaping (SessionOutcome, Int?) -> Void
    ) {}
    func page(after: Int?, milliseconds: UInt32, _: @escaping (SessionOutcome, [Int]) -> Void) {}
    func touch(_: Int, milliseconds: UInt32, _: @escaping Wrote) {}
    func events(
      _: Int, from: UInt64, max: UInt32, milliseconds: UInt32,
      _: @escaping (SessionOutcome, UInt64, [[UInt8]]) -> Void
    ) {}
    func attach(
      _: Int, from: UInt64?, countsAsUse: Bool, milliseconds: UInt32, _: @escaping Viewed,
      told: @escaping (UInt64, [UInt8]) -> Void, ended: @escaping (SessionCode) -> Void
    ) -> AnyObject? { nil }
    func follow(
      _: Int, from: UInt64, countsAsUse: Bool, by: OutboxReader, milliseconds: UInt32,
      _: @escaping Wrote
    ) -> AnyObject? { nil }
    func detach(_: AnyObject) {}
  }

  private struct Ending: Equatable {
    let code: SessionCode
    let isNew: Bool
    let requests: String
  }

  private static let creation: SessionOperation = .create(SessionOptions(), name: [1], state: [])

  private func open(_ codes: [SessionCode], milliseconds: UInt32 = 60_000) throws -> Ending? {
    var options = LoopGroupOptions()
    options.eventLoops = 1
    options.connectionsMax = 64
    let loops = try LoopGroup(options)
    defer { loops.stopAndJoin() }
    let ending = Guarded<Ending?>(nil)
    loops.loops[0].executeUnrefused {
      let access = ScriptedAccess(codes)
      OpenOrCreate(1, by: Self.creation, at: access, milliseconds: milliseconds).run {
        outcome, _, isNew in
        ending.with { $0 = Ending(code: outcome.code, isNew: isNew, requests: access.requests) }
      }
    }
    #expect(eventually { ending.now != nil })
    return ending.now
  }

  @Test("A session is created only if there is none, and the loser of a race finds the winner's")
  func steps() throws {
    let stories: [(codes: [SessionCode], ending: Ending)] = [
      ([.done], Ending(code: .done, isNew: false, requests: "r")),
      ([.notAccepting], Ending(code: .notAccepting, isNew: false, requests: "r")),
      ([.unknown, .done], Ending(code: .done, isNew: true, requests: "rc")),
      ([.forbidden, .repeated], Ending(code: .repeated, isNew: true, requests: "rc")),
      ([.forbidden, .forbidden], Ending(code: .forbidden, isNew: false, requests: "rc")),
      ([.closed, .exists, .done], Ending(code: .done, isNew: false, requests: "rcr")),
      ([.unknown, .storeFull, .done], Ending(code: .done, isNew: false, requests: "rcr")),
      ([.unknown, .storeFull, .unknown], Ending(code: .storeFull, isNew: false, requests: "rcr")),
      ([.unknown, .exists, .closed, .done], Ending(code: .done, isNew: true, requests: "rcrc")),
    ]
    for story in stories { #expect(try open(story.codes) == story.ending) }
  }

  @Test("While each session ends before it is read, the attempts pause, and end in time")
  func pauses() throws {
    let ending: Ending = try #require(try open([.unknown, .exists, .closed], milliseconds: 100))
    #expect(ending.code == .exists)
    // Each pause takes a millisecond at least, and an attempt is two requests.
    #expect(ending.requests.count <= 1 + 2 * 100)
  }

  @Test("No session is created for a caller that has had another answer")
  func abandoned() {
    let access = ScriptedAccess([.unknown, .done])
    let opening = OpenOrCreate(1, by: Self.creation, at: access, milliseconds: 100) { false }
    opening.run { _, _, _ in Issue.record("it has answered") }
    #expect(access.requests == "r")
  }
}
