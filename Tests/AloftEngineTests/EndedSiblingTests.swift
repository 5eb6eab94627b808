import AloftEngine
import Synchronization
import Testing

/// Loops end one after the other. One that still runs serves what it sends to one that has ended.
struct EndedSiblingTests {
  @Test(
    "Jobs behind a full lane run once and in order, also if they send to the ended loop themselves",
    arguments: [1, 5, 200], [false, true])
  func lateJobsSendMore(count: Int, senderEnds: Bool) throws {
    let scene: Scene = try Scene(loops: 3) { $0.laneCapacity = 4 }
    let ended: EventLoop = scene.loops[1]
    ended.requestStop()
    scene.run(5)
    let series: Series = Series(to: ended)
    scene.on(scene.loop, run: 5) {
      // While this job runs, nobody else can empty the lane.
      ended.executeSurely { for _ in 0..<count { series.send(generations: 3) } }
      if senderEnds { scene.loop.requestStop() }
    }
    #expect(series.ran.withLock { $0 } == Array(0..<count * 7))
    scene.end()
  }

  /// Numbered jobs, each of which sends two more.
  private final class Series: Sendable {
    let ran: Mutex<[Int]> = Mutex([])
    private let sent: Atomic<Int> = Atomic(0)
    private let loop: EventLoop

    init(to loop: EventLoop) { self.loop = loop }

    func send(generations: Int) {
      guard generations > 0 else { return }
      let number: Int = sent.add(1, ordering: .relaxed).oldValue
      loop.executeSurely { [self] in
        ran.withLock { $0.append(number) }
        for _ in 0..<2 { send(generations: generations - 1) }
      }
    }
  }
}
