// The ids of the gateway's questions: distinct across a session's homes, and small.
import Testing
import aloft_mcp

@Suite struct QuestionIDsTests {
  @Test("No two homes of a session use the same id")
  func distinct() {
    var seen: Set<Int?> = []
    for epoch in UInt64(0)..<100 {
      var ids = QuestionIDs(epoch: epoch)
      for _ in 0..<100 { seen.insert(ids.next()) }
    }
    #expect(seen.count == 10_000 && !seen.contains(nil))
  }

  @Test("Ids fit 32 bits at first, and end before a double would round them")
  func limits() throws {
    let small: Int = try #require(QuestionIDs.id(epoch: 32_767, count: 32_767))
    #expect(small <= Int(Int32.max))
    let last: Int = QuestionIDs.countMax - 1
    let large: Int = try #require(QuestionIDs.id(epoch: last, count: last))
    #expect(large < 9_007_199_254_740_992)
    #expect(QuestionIDs.id(epoch: 0, count: last + 1) == nil)
    #expect(QuestionIDs.id(epoch: last + 1, count: 1) == nil)
  }
}
