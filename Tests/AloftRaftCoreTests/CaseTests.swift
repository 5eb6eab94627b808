import AloftMembership
import AloftRaft
import Testing

/// Each fault that a log after Raft is known to have had, as a story with a switch.
@Suite struct CaseTests {
  @Test("The log survives the story, and doesn't with the fault put back", arguments: LogCase.all)
  func story(_ story: LogCase) {
    #expect(story.run(faults: []) == nil)
    #expect(story.run(faults: [story.fault]) != nil, "the story doesn't need this guard")
  }

  @Test("Each fault has a story")
  func complete() {
    #expect(Set(LogCase.all.map(\.fault)) == Set(RaftFault.allCases))
  }
}
