import AloftAtomics
import AloftEngine
import AloftUV
import Glibc
import Testing

/// A sender that is preempted between claiming a slot of the inbox and filling it hides all later
/// jobs for that time.
@Suite(.serialized) struct StalledSenderTests {
  /// That of a connection with descriptor -1, which a loop without listeners discards.
  private let word: UInt = 0xFFFF_FFFF << 16 | 2

  @Test("Jobs that find the inbox full don't overtake those behind a stalled sender")
  func order() throws {
    let group: LoopGroup = try makeGroup { $0.loop.inboxCapacity = 16 }
    defer { group.stopAndJoin() }
    let loop: EventLoop = group.loops[0]
    let numbers = Guarded<[Int]>([])
    let result: PushResult = loop.transport.rings.pushForeign(word, cells: 16) { _ in
      for number in 0..<40 { loop.executeUnrefused { numbers.with { $0.append(number) } } }
      usleep(200_000)
    }
    #expect(result != .full)
    #expect(eventually { numbers.now.count == 40 })
    #expect(numbers.now == Array(0..<40))
  }

  @Test("A loop's end waits for the jobs behind a stalled sender", arguments: [1, 100_000])
  func end(jobs: Int) throws {
    let group: LoopGroup = try makeGroup { $0.loop.inboxCapacity = 1 << 17 }
    let loop: EventLoop = group.loops[0]
    let thread: pthread_t = try #require(group.on(loop) { _ in pthread_self() })
    let answers = Guarded<[pthread_t: Int]>([:])
    let result: PushResult = loop.transport.rings.pushForeign(word, cells: 1) { _ in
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
