import AloftSession
import Foundation
import TestSupport
import Testing

/// Random histories of whole nodes. They run in `aloft-sim`, which gives each a process of its
/// own.
struct HistoryTests {
  private static let moves: String = "--moves --holders 8"
  private static let stores: [String] = ["", "--store"]

  @Test("Nothing goes wrong, and a seed gives the same history again", arguments: ["", "--store"])
  func sound(store: String) throws {
    let all = try SimRun("--seeds 1...2 \(store)")
    #expect(all.status == 0, "\(all.output)")
    for figure in ["writes", "reads", "deliveries", "ends", "convictions", "loans", "recalls"] {
      #expect(all[figure] > 0, "\(all.output)")
    }
    let digests: [UInt64] = try (1...2).map { try SimRun("--seed \($0) \(store)")["digest"] }
    #expect(digests.reduce(0, &+) == all["digest"])
    #expect(Set(digests).count == 2)
  }

  @Test(
    "The same holds with more nodes than monitors",
    arguments: [12, 16].prefix(testSize(1, long: 2)))
  func large(nodes: Int) throws {
    // More nodes use up the events sooner, and one of them must have time to be convicted.
    let events: Int = 500 * (nodes - 4)
    let run = try SimRun(
      "--seeds \(nodes)...\(nodes + 1) --nodes \(nodes) --events \(events)")
    #expect(run.status == 0, "\(run.output)")
    #expect(run["convictions"] > 0 && run["writes"] > 0)
  }

  @Test("Entities keep their laws through faults and deploys", arguments: ["", "--store"])
  func entities(store: String) throws {
    let run = try SimRun("--entities --seeds 1...\(testSize(4, long: 200)) \(store)")
    #expect(run.status == 0, "\(run.output)")
    #expect(run["writes"] > 0 && run["deliveries"] > 0 && run["ends"] > 0, "\(run.output)")
    let twin: SimRun = try SimRun(
      "--entities --seeds 1...20 --stop-at-failure --session-fault entitiesUnfenced \(store)")
    #expect(
      twin.output.contains("out twice") || twin.output.contains("goes back"), "\(twin.output)")
  }

  @Test("A bank's transfers arrive once and in order", arguments: ["", "--store"])
  func bank(store: String) throws {
    let run = try SimRun("--bank --seeds 1...\(testSize(3, long: 200)) \(store)")
    #expect(run.status == 0, "\(run.output)")
    #expect(run["writes"] > 0 && run["deliveries"] > 0, "\(run.output)")
    let twin: SimRun = try SimRun(
      "--bank --seeds 1...20 --stop-at-failure --session-fault messagesRepeated \(store)")
    #expect(twin.output.contains("a transfer twice"), "\(twin.output)")
  }

  @Test("A shop charges each order under one key", arguments: ["", "--store"])
  func shop(store: String) throws {
    let run = try SimRun("--shop --seeds 1...\(testSize(2, long: 200)) \(store)")
    #expect(run.status == 0, "\(run.output)")
    #expect(run["writes"] > 0 && run["deliveries"] > 0, "\(run.output)")
    let twin: SimRun = try SimRun(
      "--shop --seeds 1...20 --stop-at-failure --session-fault effectsRenamed \(store)")
    #expect(twin.output.contains("under two keys"), "\(twin.output)")
  }

  @Test("And with hung disks, distance and throttling", arguments: ["", "--store"])
  func hardships(store: String) throws {
    let seeds: Int = testSize(2, long: 40)
    let run = try SimRun("--seeds 2...\(1 + seeds) --hardships --events 20000 \(store)")
    #expect(run.status == 0, "\(run.output)")
  }

  @Test(
    "And with keyed writes of all kinds that are repeated anywhere", arguments: ["", "--store"])
  func keys(store: String) throws {
    let run = try SimRun("--seeds 1...\(testSize(4, long: 200)) --keys \(store)")
    #expect(run.status == 0, "\(run.output)")
    #expect(run["repetitions"] > 100)
  }

  @Test("And with marks that a loss of power tears, unless they have no checksum")
  func tornMarks() throws {
    let run = try SimRun("--seeds 1...\(testSize(2, long: 200)) --torn-marks")
    #expect(run.status == 0, "\(run.output)")
    let twin: SimRun = try SimRun(
      "--seeds 1...200 --torn-marks --stop-at-failure --session-fault markUnchecked")
    #expect(twin.output.contains("but went further"), "\(twin.output)")
  }

  @Test("And with slots that move all the time, beside broken links", arguments: ["", "--store"])
  func moves(store: String) throws {
    let run = try SimRun("--seeds 1...\(testSize(5, long: 200)) \(Self.moves) \(store)")
    #expect(run.status == 0, "\(run.output)")
    #expect(run["loans"] > 0 && run["recalls"] > 0)
  }

  @Test(
    "Beside a bad link, all sessions are served in time",
    arguments: ["lostFlow", "lostFlow --failover", "largePackets", "oneWay", "lateTicks"], stores)
  func badLinks(fault: String, store: String) throws {
    let run = try SimRun(
      "--seeds 2...\(testSize(3, long: 60)) --bad-link \(fault) \(store)")
    #expect(run.status == 0, "\(run.output)")
  }

  @Test("Followers that are cut off leave the lead alone, and a leader that is cut off loses it")
  func cutOff() throws {
    let run = try SimRun("--seeds 3...\(testSize(4, long: 200)) --cut-off")
    #expect(run.status == 0, "\(run.output)")
    let twin: SimRun = try SimRun(
      "--seeds 1...200 --cut-off --stop-at-failure --session-fault deadLinksCount")
    #expect(twin.output.contains("changes the leader"), "\(twin.output)")
  }

  @Test(
    "Without any one rule of links, an outage is found within 200 seeds",
    arguments: [
      (SessionFault.heartbeatsVouch, "lostFlow"), (.heartbeatsVouch, "lostFlow --failover --store"),
      (.replacementUnproven, "largePackets --store"), (.delayRestartsSuspicion, "lateTicks"),
    ])
  func linkRules(fault: SessionFault, link: String) throws {
    let run = try SimRun(
      "--seeds 1...200 --stop-at-failure --session-fault \(fault) --bad-link \(link)")
    #expect(run.status == 1)
    #expect(run.output.contains("no service"), "\(run.output)")
  }

  @Test("A node departs, and all that was accepted is delivered or reported", arguments: stores)
  func departures(store: String) throws {
    let run = try SimRun("--departures --seeds 1...\(testSize(21, long: 500)) \(store)")
    #expect(run.status == 0, "\(run.output)")
    #expect(run["deliveries"] > 1_000 && run["reported"] > 0, "\(run.output)")
  }

  @Test(
    "A fault of departures is found within 200 seeds",
    arguments: [
      ("stopsWithoutFlush", "are lost|calls fail"),
      ("dropsWithoutHandler", "acknowledged messages of .* are lost"),
      ("forgetsSilently", "are lost, 0 reported"), ("outlivesCaller", "outlive their callers"),
    ])
  func departureFaults(fault: String, symptom: String) throws {
    // An earlier seed may fail with another symptom.
    var failures: String = ""
    for seed in 1...200 {
      let run = try SimRun(
        "--departures --seeds \(seed)...\(seed) --departure-fault \(fault)")
      guard run.status == 1 else { continue }
      if try run.output.contains(Regex(symptom)) { return }
      failures += run.output
    }
    Issue.record("No seed has the symptom: \(failures)")
  }

  @Test(
    "Without any one rule of loans, a stale read is found within 200 seeds",
    arguments: [
      SessionFault.writtenWithoutRecall, .lentDuringWrite, .copyOutlivesWrite, .writeReturnsAnyLoan,
      .answerReturnsAnyLoan, .linkEndsLoans, .copiesOutliveMove, .formerOwnerLends,
      .holderNotAwaited, .timeEndsLoan,
    ])
  func loans(fault: SessionFault) throws {
    let run = try SimRun(
      "--seeds 1...200 --stop-at-failure --session-fault \(fault) \(Self.moves)")
    #expect(run.status == 1)
    #expect(try run.output.contains(Regex("read at .* (lacks|shows less)")), "\(run.output)")
  }

  @Test(
    "A fault put in is found within 200 seeds",
    arguments: [
      (SessionFault.clockReadTwice, "", "has trapped"),
      (.repetitionUnmarked, "", "ledger"),
      (.positionUnconfirmed, "", "badNumber|false gap"),
      (.endUntold, "", "next session|isn't told|ends after . of"),
      (.endUntold, "--store", "next session|isn't told|ends after . of"),
      (.reportsAreChanges, "--store", "ends without a cause"),
      (.loanIsNoUse, "", "a login is .* idle ms"),
      (.servedTooEarly, "", "serves slot"),
      (.servedTooEarly, "--store", "serves slot"),
      (.retryNotDeduplicated, "", "twice|as its event|is told|free name"),
    ])
  func seeded(fault: SessionFault, store: String, symptom: String) throws {
    let run = try SimRun(
      "--seeds 1...200 --stop-at-failure --session-fault \(fault) \(store)")
    #expect(run.status == 1)
    #expect(try run.output.contains(Regex(symptom)), "\(run.output)")
  }

  /// In some seeds the ledgers find it first, so this doesn't stop at the first failure.
  @Test("The check of keys finds a write that is done twice")
  func keyDoneTwice() throws {
    let run = try SimRun("--seeds 1...8 --keys --session-fault retryNotDeduplicated")
    #expect(run.status == 1)
    #expect(try run.output.contains(Regex("Write.* is done twice")), "\(run.output)")
  }
}
