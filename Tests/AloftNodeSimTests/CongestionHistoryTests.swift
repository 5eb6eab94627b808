import AloftSession
import TestSupport
import Testing

/// Random histories in which leases and reads must not wait behind the cluster's writes.
struct CongestionHistoryTests {
  @Test(
    "Leases outlast a commit's wait, and no successor serves beside them",
    arguments: [
      "fullPages", "memberSucceeds", "newcomerSucceeds", "formerMemberSucceeds",
      "newcomerAfterRestart", "forgottenDeath",
    ])
  func congestion(story: String) throws {
    let run = try SimRun("--congestion \(story) --seeds 1...\(testSize(4, long: 200))")
    #expect(run.status == 0, "\(run.output)")
    #expect(run["reads"] > 1_000, "\(run.output)")
  }

  @Test(
    "Without any one rule of the grace period, a history fails within 200 seeds",
    arguments: [
      ("fullPages", SessionFault.leasesAwaitCommits, "a lease is lost"),
      ("newcomerSucceeds", .graceIgnored, "and so does"),
      ("formerMemberSucceeds", .graceIgnored, "and so does"),
      ("newcomerAfterRestart", .graceIgnored, "and so does"),
      ("forgottenDeath", .graceIgnored, "and so does"),
    ])
  func congestionFaults(story: String, fault: SessionFault, symptom: String) throws {
    let run = try SimRun(
      "--congestion \(story) --seeds 1...200 --stop-at-failure --session-fault \(fault)")
    #expect(run.status == 1)
    #expect(run.output.contains(symptom), "\(run.output)")
  }

  @Test("A client's loop does other work between the refusals of overdue writes")
  func overdueWrites() throws {
    let run = try SimRun("--overdue-writes --seeds 1...\(testSize(1, long: 10))")
    #expect(run.status == 0, "\(run.output)")
    let twin = try SimRun("--overdue-writes --seeds 1...1 --session-fault refusalsUnpaced")
    #expect(twin.output.contains("a job waits for"), "\(twin.output)")
  }
}
