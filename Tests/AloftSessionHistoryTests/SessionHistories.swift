import AloftMembership
import AloftSession
import Glibc
import SessionSupport
import TestSupport
import Testing

/// Thousands of random histories of sessions, each from a seed, held against a plain model; and
/// versions that are wrong, which they must find.
struct SessionHistories {
  private static let seeds = Environment.number("ALOFT_SEEDS") ?? (isQuickRun ? 1 : 8)
  private static let steps = 400

  @Test("Owners, entries and stores do what a plain model says, whatever happens")
  func histories() {
    var counts: [String: Int] = [:]
    let seeds = Environment.number("ALOFT_SEED").map { $0...$0 } ?? 1...Self.seeds
    for seed in seeds {
      let story = SessionStory(seed: UInt64(seed))
      let violation = story.run(steps: Self.steps)
      #expect(violation == nil, "seed \(seed): \(violation ?? "")")
      if violation != nil { return }
      counts.merge(story.counts, uniquingKeysWith: +)
    }
    guard seeds.count >= 100 else { return }
    // All that can happen has happened.
    for kind in [
      "create", "put", "append", "patch", "setPhase", "publish", "acknowledge", "close", "expire",
      "remove", "read", "local read", "overtaken", "slot moved", "new life", "restart",
      "snapshot", "snapshot installed", "expired", "attached", "answer repeated",
      "answer conflict", "answer moved", "answer forbidden", "answer outboxFull",
      "answer tooLarge", "answer notReady", "answer uncertain", "answer exists",
    ] {
      #expect((counts[kind] ?? 0) > 20, "\(kind): \(counts[kind] ?? 0)")
    }
  }

  @Test(
    "A history's entries, as earlier formats have them, do what the model says of those",
    arguments: [EntryForm.first, EntryForm.second, EntryForm.fourth])
  func earlierFormats(format: UInt8) {
    for seed in 1...UInt64(Self.seeds) {
      let story = SessionStory(seed: seed)
      #expect(story.run(steps: Self.steps) == nil)
      let world: SessionWorld = story.world
      world.log = world.log.map { SessionWorld.entry($0, inFormat: format) }
      let reader = WorldNode(world, .none)
      var plain = PlainSessions()
      for entry in world.log {
        world.step(reader)
        _ = plain.apply(index: UInt64(reader.applied), entry: entry)
        guard reader.applied % 50 == 0 || reader.applied == world.log.count else { continue }
        #expect(reader.store.plain == plain.sessions, "seed \(seed), entry \(reader.applied)")
      }
    }
  }

  /// The others are met too seldom by chance; stories of owners and operations look for them.
  private static let found: [SessionFault] = [
    .versionUnchecked, .retryNotDeduplicated, .fenceUnchecked, .servedTooEarly,
  ]

  @Test("Each fault that is put in is found", .slowInDebug, arguments: found)
  func faults(fault: SessionFault) {
    var found = false
    for seed in 1...UInt64(20) where !found {
      found = SessionStory(seed: seed, faults: [fault]).run(steps: Self.steps) != nil
    }
    #expect(found, "\(fault) is not found")
  }
}

enum Environment {
  /// A number that the environment gives.
  static func number(_ name: String) -> Int? { getenv(name).flatMap { Int(String(cString: $0)) } }
}
