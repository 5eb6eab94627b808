import AloftAtomics
import AloftEngine
import AloftUV
import Glibc
import Testing

/// A sender that is preempted between claiming a slot of the inbox and filling it hides all later
/// jobs for that time.
@Suite(.serialized) struct StalledSenderTests {
  @Test("A loop's end waits for the jobs behind a stalled sender", arguments: [1, 100_000])
  func end(jobs: Int) throws {
    let group: LoopGroup = try makeGroup { $0.loop.inboxCapacity = 1 << 17 }
    let loop: EventLoop = group.loops[0]
    let thread: pthread_t = try #require(group.on(loop) { _ in pthread_self() })
    let answers = Guarded<[pthread_t: Int]>([:])
    // The word of a connection with descriptor -1, which a loop without listeners discards.
    let word: UInt = 0xFFFF_FFFF << 16 | 2
    let result: PushResult = loop.inbox.pushForeign(word, cells: 1) { _ in
      for _ in 0..<jobs {
        let promise = Promise<Void>(ended: ()) {
          answers.with { $0[pthread_self(), default: 0] += 1 }
        }
        try? loop.execute { promise.complete(()) }
      }
      loop.requestStop()
      usleep(500_000)
    }
    group.stopAndJoin()
    #expect(result != .full)
    #expect(answers.now == [thread: jobs])
  }
}
