import AloftSession
import SessionSupport
import Testing

/// Whom an owner refuses when the wait of writes is limited.
struct FairShareStories {
  private static let ms: UInt64 = 1_000_000

  /// An owner whose storage the test plays, and a session for each of two principals.
  private final class Scene {
    static let heavy: Principal = .init(high: 1, low: 1)
    static let light: Principal = .init(high: 2, low: 2)

    private let world: SessionWorld
    private let owner: SessionOwner
    private let queue: FairQueue
    private var now: UInt64
    private var index: UInt64
    private(set) var answers: [Principal: [SessionCode: Int]] = [:]

    init() {
      var limits = SessionLimits()
      (limits.writeWaitMaxNs, limits.entryBytesMax) = (500 * ms, 100_000)
      world = SessionWorld(nodes: 1, limits: limits)
      (owner, now, index) = (world.nodes[0].owner, world.now, world.nodes[0].owner.knownIndex)
      queue = FairQueue(for: owner)
      for principal in [Self.heavy, Self.light] {
        submit(.create(SessionOptions(durability: .durable), name: [], state: []), as: principal)
      }
      store(afterMs: 1)
      answers = [:]
    }

    func write(_ count: Int, bytes: Int, as principal: Principal) {
      for _ in 0..<count { submit(.put(Array(repeating: 0, count: bytes)), as: principal) }
    }

    private func submit(_ operation: SessionOperation, as principal: Principal) {
      let id: SessionID = world.id(principal.low)
      let request = SessionRequest(id: id, principal: principal, operation: operation)
      let write = FairQueue.Write(
        to: id, in: WriteSequence(), bytes: request.byteCount, age: RequestAge(askedAt: now),
        deadline: now + 10_000 * ms
      ) { [unowned self] in
        guard let outcome = $0 ?? owner.submit(request, token: principal.low, now: now) else {
          return
        }
        answers[principal, default: [:]][outcome.code, default: 0] += 1
      }
      queue.add(write, of: principal, now: now)
      queue.release(now: now)
    }

    /// Stores one entry, which takes so long. Returns false if none waits.
    @discardableResult
    func store(afterMs: UInt64) -> Bool {
      guard let entry: SessionEntry = owner.takeEntry(now: now) else { return false }
      (now, index) = (now + afterMs * ms, index + 1)
      _ = unsafe entry.bytes.withUnsafeBytes {
        unsafe owner.apply(index: index, entry: $0, now: now)
      }
      _ = owner.tick(now: now)
      while let answer: SessionAnswer = owner.nextAnswer() {
        let principal = Principal(high: answer.token, low: answer.token)
        answers[principal, default: [:]][answer.outcome.code, default: 0] += 1
      }
      queue.tick(now: now)
      queue.release(now: now)
      return true
    }
  }

  @Test("A burst is cut off at the limit, and leaves room for another principal")
  func burst() {
    let scene = Scene()
    scene.write(1_000, bytes: 10_000, as: Scene.heavy)
    scene.write(3, bytes: 10_000, as: Scene.light)
    for _ in 0..<5 { scene.store(afterMs: 100) }
    #expect(scene.answers[Scene.light] == [.done: 3])
    #expect(scene.answers[Scene.heavy]?[.busy] == nil)
    while scene.store(afterMs: 100) {}
    let heavy: [SessionCode: Int] = scene.answers[Scene.heavy] ?? [:]
    #expect(heavy[.done, default: 0] + heavy[.busy, default: 0] == 1_000, "\(heavy)")
    // Half a second of entries, and those that had room in the window by then.
    #expect(heavy[.done, default: 0] <= 60 + 90, "\(heavy)")
  }

  @Test("A slow storage with room refuses nothing, not even a large write")
  func slowStorage() {
    let scene = Scene()
    for round in 0..<50 {
      scene.write(1, bytes: round % 10 == 9 ? 60_000 : 100, as: Scene.heavy)
      scene.write(1, bytes: 100, as: Scene.heavy)
      scene.store(afterMs: 100)
    }
    #expect(scene.answers[Scene.heavy] == [.done: 100])
  }

  @Test("Writes wait through a failover")
  func failover() {
    let scene = Scene()
    scene.write(100, bytes: 10_000, as: Scene.heavy)
    scene.store(afterMs: 3_000)
    while scene.store(afterMs: 1) {}
    #expect(scene.answers[Scene.heavy] == [.done: 100])
  }
}
