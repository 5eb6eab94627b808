import AloftSession
import TestSupport
import Testing

/// Random histories of whole nodes whose storage is overloaded, or refuses.
struct OverloadHistoryTests {
  private static let stores: [String] = ["", "--store"]

  @Test(
    "Under overload the capacity is used, and the rest is refused early",
    arguments: stores, 1...testSize(9, long: 18))
  func overload(store: String, seed: Int) throws {
    let run = try SimRun("--overload --seeds \(seed)...\(seed) \(store)")
    #expect(run.status == 0, "\(run.output)")
    #expect(run["writes"] > 100 && run["convictions"] == 0, "\(run.output)")
  }

  @Test(
    "When the programs of three nodes overload them, no owner keeps a long queue",
    arguments: stores, [1_028, 1_064, 1_082])
  func overloadOfPrograms(store: String, seed: Int) throws {
    let run = try SimRun("--overload --seeds \(seed)...\(seed) \(store)")
    #expect(run.status == 0, "\(run.output)")
  }

  @Test(
    "A fault under overload is found within 200 seeds",
    arguments: [(SessionFault.entriesRepeated, "a burst"), (.queuesUnbounded, "aren't busy")])
  func overloadFaults(fault: SessionFault, symptom: String) throws {
    let run = try SimRun(
      "--overload --seeds 0...199 --stop-at-failure --session-fault \(fault)")
    #expect(run.status == 1)
    #expect(run.output.contains(symptom), "\(run.output)")
  }

  @Test(
    "Each kind of load gets its due at the default options",
    arguments: stores,
    [
      "importBesideLogins", "fallingCapacity", "burstWhileIdle", "standingQueue",
      "competingPrincipals", "bulkWriters",
    ])
  func queues(store: String, story: String) throws {
    let run = try SimRun("--queue-story \(story) --seeds 2...\(testSize(2, long: 9)) \(store)")
    #expect(run.status == 0, "\(run.output)")
    #expect(run["writes"] > 1_000 && run["convictions"] == 0, "\(run.output)")
  }

  @Test(
    "Without any one rule of the queues, a load suffers",
    arguments: [
      (SessionFault.entriesUnsized, "burstWhileIdle --store", "a heartbeat would wait"),
      (.sharesUnequal, "importBesideLogins", "logins take"),
      (.agesForgotten, "standingQueue", "the queue is too long"),
    ])
  func queueFaults(fault: SessionFault, story: String, symptom: String) throws {
    let run = try SimRun(
      "--queue-story \(story) --seeds 2...20 --stop-at-failure --session-fault \(fault)")
    #expect(run.status == 1)
    #expect(run.output.contains(symptom), "\(run.output)")
  }

  @Test("Histories with faults are linearizable while writes queue and are refused")
  func longQueues() throws {
    for store in Self.stores {
      let run = try SimRun(
        "--long-queues --clients 24 --keys --seeds 1...\(testSize(4, long: 200)) \(store)")
      #expect(run.status == 0, "\(run.output)")
      #expect(run["writes"] > 1_000 && run["shed"] > 0, "\(run.output)")
    }
  }

  @Test(
    "A database's refusal doesn't spread, and without any one rule it does within 200 seeds",
    arguments: [
      ("lockedJournal", SessionFault.refusalsAreStalls, "spreads"),
      ("lockedLog", .refusalsAreStalls, "spreads"),
      ("fullDisk", .refusalsAreStalls, "spreads"),
      ("lockWithoutConnections", .lockClosesConnection, "spreads"),
      ("joinWithoutConnections", .connectionsUnsecured, "spreads"),
      ("joinWithoutConnections", .partialSetKept, "no join"),
    ])
  func refusals(refusal: String, fault: SessionFault, symptom: String) throws {
    let run = try SimRun("--seeds 1...\(testSize(1, long: 100)) --refusal \(refusal)")
    #expect(run.status == 0, "\(run.output)")
    let twin: SimRun = try SimRun(
      "--seeds 1...200 --refusal \(refusal) --stop-at-failure --session-fault \(fault)")
    #expect(twin.output.contains(symptom), "\(twin.output)")
  }

  @Test(
    "One principal's overload holds up no read, and no other principal",
    arguments: stores, ["", "--write-wait-max 500"])
  func fairness(store: String, limit: String) throws {
    // Each shape with one node or three; the longer run has both.
    let seeds: String = store.isEmpty ? "1...\(testSize(11, long: 22))" : "12...22"
    let run = try SimRun("--fairness --seeds \(seeds) \(store) \(limit)")
    #expect(run.status == 0, "\(run.output)")
    #expect(run["reads"] > 2_000 && run["convictions"] == 0, "\(run.output)")
  }

  @Test("A prefix token gains no larger share by naming another principal for each session")
  func prefixFairness() throws {
    // Seed 6 has a dozen clients at three nodes, and seed 7 a crowd at one.
    let run = try SimRun("--fairness --prefix-token --seeds 6...\(testSize(7, long: 27))")
    #expect(run.status == 0, "\(run.output)")
    #expect(run["reads"] > 200 && run["convictions"] == 0, "\(run.output)")
  }

  @Test(
    "An unfair queue is found within 200 seeds",
    arguments: [
      (SessionFault.windowShared, "", "reads take"), (.writesUnparked, "", "reads take"),
      (.refusalsUncounted, "--write-wait-max 500", "are counted"),
      (.sharesUnequal, "", "a light principal suffers"),
    ])
  func fairnessFaults(fault: SessionFault, limit: String, symptom: String) throws {
    let run = try SimRun(
      "--fairness --seeds 0...199 --stop-at-failure --session-fault \(fault) \(limit)")
    #expect(run.status == 1)
    #expect(run.output.contains(symptom), "\(run.output)")
  }
}
