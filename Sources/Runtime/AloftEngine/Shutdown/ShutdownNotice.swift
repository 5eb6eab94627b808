import AloftSystem

/// The one line in which a shutdown says why it had to wait, and what it has cut off.
package struct ShutdownNotice: CustomStringConvertible, Sendable {
  /// Each cause of a wait, and how a program avoids it.
  private static let advice: [(cause: WaitCauses, text: String)] = [
    (
      .connections,
      "connections that may be owed an answer: close them in draining (on_drain) once they aren't"
    ),
    (
      .processAnswers,
      "a worker process that may owe answers: if no connection or worker awaits them, set "
        + "owesAnswers to false (owes_no_answers)"
    ),
    (
      .otherWriters,
      "connections that another task or thread may still answer, through a second reference or "
        + "their handle: set awaitsOtherWriters to false if nobody else owes them an answer, or "
        + "close each one once isShuttingDown is true (await waitUntilShuttingDown())"
    ),
    (
      .socketTasks,
      "WebSocket tasks that may have more to send: answer a feed with .endlessWebSocket, set "
        + "awaitsOtherWriters to false in a chat, or return from the task once isShuttingDown is "
        + "true (await waitUntilShuttingDown())"
    ),
    (.processEnd, "a worker process that goes on at the end of its channel: have it exit there"),
    (.holds, "a hold: take none for endless work"),
    (.leases, "a lease: return it, or bind it to its connection or mailbox"),
    (.jobs, "blocking work: begin no endless work once the runtime is shutting down"),
    (.messages, "messages: read or close each mailbox, and end endless senders"),
    (.traffic, "jobs or messages that kept coming: end them once the runtime is shutting down"),
  ]

  /// Replaces the advice that names `isShuttingDown`, which stays false while a listener drains.
  private static let listenerAdvice: [(cause: WaitCauses, text: String)] = [
    (
      .otherWriters,
      "connections that another task or thread may still answer: set awaitsOtherWriters to false "
        + "if those owe no answers, or close each one when the drain begins, which "
        + "waitUntilShuttingDown() doesn't report"
    ),
    (
      .socketTasks,
      "WebSocket tasks that may have more to send: answer a feed with .endlessWebSocket, set "
        + "awaitsOtherWriters to false in a chat, or return from the task when the drain begins, "
        + "which waitUntilShuttingDown() doesn't report"
    ),
  ]

  private let waits: WaitCauses
  /// Nil if the runtime was ended at once.
  private let tookMs: UInt64?
  private let report: ShutdownReport
  /// The address of the listener that has drained; nil for a runtime's shutdown.
  private let listener: String?

  /// Of a runtime's loops, which have ended. Nil if there is nothing to say.
  package init?(of loops: [EventLoop]) {
    self.init(ShutdownOutcome(of: loops), ofListenerOn: nil)
  }

  /// - Parameter address: that of the listener that has drained; nil for a runtime's shutdown.
  package init?(_ outcome: ShutdownOutcome, ofListenerOn address: String?) {
    (waits, tookMs, report) = (outcome.waits, outcome.tookMs, outcome.report)
    listener = address
    if waits.isEmpty, report.isClean { return nil }
  }

  package var description: String {
    var parts: [String] = []
    for (cause, text) in Self.advice where waits.contains(cause) {
      let forListener: String? = Self.listenerAdvice.first(where: { $0.cause == cause })?.text
      parts.append("waited for " + (listener == nil ? text : forListener ?? text))
    }
    let subject: String = listener.map { "the drain of the listener on \($0)" } ?? "the shutdown"
    if !report.isClean { parts.append("\(report): shut down with twice the time that work needs") }
    let head: String = tookMs.map { "\(subject) took \($0) ms" } ?? "the runtime ended at once"
    return ([head] + parts).joined(separator: ". It ") + "."
  }

  /// What standard error doesn't take is lost.
  package func writeToStandardError() { ErrorOutput.writeLine(description) }
}
