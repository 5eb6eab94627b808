// The bench's own arithmetic of shares, on small numbers of sessions.
import BenchCluster
import Testing

private func shares(_ sessions: [Int], weights: [Int]? = nil, moved: [Int]? = nil) -> Shares {
  Shares(
    sessions.indices.map {
      Shares.Node(
        number: $0 + 1, weight: weights?[$0] ?? 100, sessions: sessions[$0],
        movedHere: moved?[$0] ?? 0)
    })
}

@Test func sharesFollowTheWeights() {
  #expect(shares([100, 200, 300, 400], weights: [50, 100, 150, 200]).deviationPercent == 0)
  #expect(shares([250, 250, 250, 250], weights: [50, 100, 150, 200]).deviationPercent == 150)
}

@Test func aSessionTooManyIsADeviation() {
  // 1,001 sessions on 4 nodes: one has 251 where 250.25 are its share.
  let deviation = shares([251, 250, 250, 250]).deviationPercent
  #expect(abs(deviation - 0.75 / 250.25 * 100) < 1e-9)
}

@Test func whatMovesIsHeldAgainstWhatMust() {
  let grown = shares([200, 200, 200, 200, 200], moved: [50, 0, 0, 0, 200])
  let lines = grown.moves(since: shares([250, 250, 250, 250]))
  #expect(lines.map(\.name) == ["moved_pct", "optimum_pct", "moved_pct_of_optimum"])
  #expect(lines.map(\.value) == [25, 20, 125])
}
