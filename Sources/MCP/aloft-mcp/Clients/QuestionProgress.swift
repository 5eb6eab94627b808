import AloftMCP

/// The way of a client's progress back to the server that has asked for it.
///
/// Each process chooses its tokens by itself, so two servers may have the same one, and so may a
/// process and its successor. The client therefore gets the id of the question as the token.
struct QuestionProgress {
  /// A question that the client runs as a task has progress after its response, and no known end.
  private static let countMax: Int = 1_000

  /// By the id of their question, and with the server's token as their `id`.
  private var recipients: [Int: Client.Question] = [:]

  /// Notes the token of a question that is being received from a link.
  mutating func begin(_ number: Int, token: JSONText, from link: ServerLink) {
    if recipients.count >= Self.countMax, let oldest: Int = recipients.keys.min() { end(oldest) }
    recipients[number] = (link, link.speaker, token)
  }

  mutating func end(_ number: Int) { recipients[number] = nil }

  /// Forgets the processes that can no longer be told.
  mutating func removeLost() { recipients = recipients.filter { $1.link.holds($1.asker) } }

  /// Passes a notification on, unless its question is over or is another gateway's.
  func report(_ notification: Request) {
    guard let number: Int = notification.params?["progressToken"]?.integer,
      let (link, asker, token) = recipients[number]
    else { return }
    let message: JSON = notification.json.editing("params") {
      $0.with("progressToken", .text(token))
    }
    link.answer(message, to: asker)
  }
}
