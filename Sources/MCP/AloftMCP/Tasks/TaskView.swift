internal import AloftAtomics

/// A task as its client sees it.
package struct TaskView: Sendable {
  /// How a task has ended.
  package enum Outcome: Sendable {
    /// With the tool's result.
    case completed(JSON)
    /// With an error of the protocol.
    case failed(JSON)
    /// At its client's request.
    case cancelled
  }

  package typealias Members = [(name: String, value: JSON)]

  package let id: String
  package var created: String
  package var updated: String
  /// How long it can be asked for, from its beginning.
  package var lifetime: Duration
  package var pollInterval: Duration
  /// What the call is doing.
  package var message: String?
  /// Forms for the user that have no answer, by the question's name.
  package var questions: Members = []
  package var outcome: Outcome?

  package init(
    id: String, created: String, updated: String, lifetime: Duration, pollInterval: Duration
  ) {
    self.id = id
    self.created = created
    self.updated = updated
    self.lifetime = lifetime
    self.pollInterval = pollInterval
  }

  private var status: String {
    switch outcome {
    case .completed: "completed"
    case .failed: "failed"
    case .cancelled: "cancelled"
    case nil: questions.isEmpty ? "working" : "input_required"
    }
  }

  /// - Parameter isWhole: with its result or questions, as for those who ask; without for the
  ///   client whose call has just become a task.
  package func members(isWhole: Bool = true) -> Members {
    var members: Members = [
      (name: "taskId", value: id.json), (name: "status", value: status.json),
      (name: "createdAt", value: created.json), (name: "lastUpdatedAt", value: updated.json),
      (name: "ttlMs", value: Self.milliseconds(lifetime)),
      (name: "pollIntervalMs", value: Self.milliseconds(pollInterval)),
    ]
    // A failure says why, in place of what the call was doing.
    var message = message?.json
    if case .failed(let error) = outcome { message = error["message"] ?? message }
    if let message { members.append((name: "statusMessage", value: message)) }
    guard isWhole else { return members }
    switch outcome {
    case .completed(let result): members.append((name: "result", value: result))
    case .failed(let error): members.append((name: "error", value: error))
    case .cancelled: break
    case nil where questions.isEmpty: break
    case nil:
      let requests = questions.map { name, form in
        let request: JSON = ["method": "elicitation/create", "params": form]
        return (name: name, value: request)
      }
      members.append((name: "inputRequests", value: .object(requests)))
    }
    return members
  }

  /// More than a client can count exactly is as good as for ever.
  private static func milliseconds(_ time: Duration) -> JSON {
    .integer(Int(min(time.milliseconds, 1 << 53)))
  }
}
