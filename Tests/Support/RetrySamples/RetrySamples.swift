// Tests that fail on purpose, for script/parts/check-retries. Most would pass in a second run, so
// a retry that must not happen shows as a success.
import Glibc
import Testing

private enum CallError: Error {
  case timedOut
  case refused
}

private struct NoAnswer: Error, CustomStringConvertible {
  let description: String = "no node could answer for the session in time"
}

private let isFirstRun: Bool = getenv("SAMPLE_RUN").map { String(cString: $0) } == "1"

private func eventually(_ condition: () -> Bool) -> Bool { condition() }

struct RetrySamples {
  @Test func steady() {}

  @Test func lateWait() throws {
    guard isFirstRun else { return }
    Issue.record("timed out: the answer")
    throw TimedOut("the answer")
  }

  @Test func lateCondition() { #expect(eventually { !isFirstRun }, "a comment") }

  @Test func lateCall() throws {
    if isFirstRun { throw CallError.timedOut }
  }

  @Test func noAnswer() throws {
    if isFirstRun { throw NoAnswer() }
  }

  @Test func alwaysLate() throws { throw TimedOut("the answer") }

  @Test func lateThenWrong() throws {
    if isFirstRun { throw TimedOut("the answer") }
    #expect(isFirstRun)
  }

  @Test func wrongValue() { #expect(!isFirstRun) }

  @Test func wrongWithComment() { #expect(!isFirstRun, "timed out: the answer") }

  @Test func wrongBesideWait() { #expect(eventually { true } && !isFirstRun) }

  @Test func wrongAfterTimeOut() {
    #expect(eventually { !isFirstRun })
    #expect(!isFirstRun)
  }

  @Test(arguments: [false, true]) func wrongInOneCase(isLate: Bool) throws {
    if isLate, isFirstRun { throw TimedOut("the answer") }
    #expect(!isFirstRun)
  }

  @Test func wrongError() throws {
    if isFirstRun { throw CallError.refused }
  }

  @Test func sanitizerReport() throws {
    guard isFirstRun else { return }
    print("WARNING: ThreadSanitizer: data race")
    throw TimedOut("the answer")
  }

  @Test func crash() {
    guard isFirstRun else { return }
    Issue.record("timed out: the answer")
    raise(SIGKILL)
  }
}

/// Tests that never end, between tests that pass.
struct StuckSamples {
  @Test func before() {}

  @Test func blocksItsThread() { while true { pause() } }

  @Test func leaksItsContinuation() async {
    await withCheckedContinuation { (_: CheckedContinuation<Void, Never>) in }
  }

  @Test(.disabled()) func disabled() {}

  @Test(arguments: [false, true]) func dies(isFatal: Bool) {
    if isFatal { raise(SIGKILL) }
  }

  @Test func after() {}
}

@main
struct Runner {
  static func main() async { await Testing.__swiftPMEntryPoint() as Never }
}
