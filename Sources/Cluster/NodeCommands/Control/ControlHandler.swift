import Aloft
import AloftNode
import AloftOperations
import Synchronization

/// The control socket: a request is one line, and the answer is lines, the last of which is empty.
/// A failure is a line that begins with `error: `, also behind a part of the answer.
final class ControlHandler: ConnectionHandler {
  private let name: String
  private let place: NodePlace
  private let signals: Signals
  private let options: RunOptions
  private let operations: OperationsServer
  /// For an entity's longest kind and name in hexadecimal, and a message's ID.
  private static let lineMax = 640

  init(
    _ name: String, _ place: NodePlace, _ signals: Signals, _ options: RunOptions,
    _ operations: OperationsServer
  ) {
    self.name = name
    self.place = place
    self.options = options
    self.operations = operations
    self.signals = signals
  }

  func received(_ connection: Connection, _ bytes: RawSpan) {
    // Our own command sends a whole line at once; anything else gets an error.
    let text = unsafe bytes.withUnsafeBytes { unsafe String(decoding: $0, as: UTF8.self) }
    guard text.last?.isNewline == true, text.utf8.count <= Self.lineMax else {
      connection.write("error: a request must be one line of at most \(Self.lineMax) bytes\n\n")
      return connection.close()
    }
    guard let loop: EventLoop = .current else { return connection.close() }
    let reply: ControlReply = ControlReply(connection, on: loop)
    Task { [self, signals] in
      let line = text.dropLast()
      if line == "backup" { return await sendBackup(reply) }
      let answer = await answer(line, reply)
      await reply.finish(with: answer + "\n\n")
      // It has left, or has ended while it tried to.
      if line == "leave", !answer.hasPrefix("error") || signals.hasEnded { signals.stop() }
    }
  }

  /// It has sent no request, or a ``ControlReply`` would handle it.
  func readClosed(_ connection: Connection) { connection.close() }

  func draining(_ connection: Connection) { connection.close() }

  private func sendBackup(_ reply: ControlReply) async {
    do {
      guard let node = place.node else {
        throw UserError("the node isn't a member of a cluster yet, or no longer")
      }
      for try await bytes in node.backup() { try await reply.write(bytes) }
      await reply.finish(with: "")
    } catch {
      // In place of the next block, where its reader looks for it.
      await reply.finish(with: "error: \(error)\n\n")
    }
  }

  private func answer(_ line: Substring, _ reply: ControlReply) async -> String {
    let words = line.split(separator: " ", maxSplits: 1).map(String.init)
    let status = await soon(.seconds(5)) { [place] in await place.node?.status() }
    guard let status else { return "error: the node's event loop hasn't answered for 5 s" }
    if EntityAnswers.takes(line) { return await EntityAnswers(line).text(at: place.node, reply) }
    let answers = Answers(name: name, standing: place.standing, status: status)
    switch words {
    case ["status"]: return answers.statusLines
    case ["json", "status"]: return answers.statusJSON
    case ["members"]: return answers.memberLines
    case ["json", "members"]: return answers.memberJSON
    case ["slots"]: return answers.slotLines
    case ["json", "slots"]: return answers.slotJSON
    case ["metrics"]: return await operations.metrics()
    case ["json", "metrics"]: return Answers.json(ofMetrics: await operations.metrics())
    default: return await change(words)
    }
  }

  private func change(_ words: [String]) async -> String {
    guard let node = place.node else {
      return "error: the node isn't a member of a cluster yet, or no longer"
    }
    do {
      switch (words.first ?? "", words.count) {
      case ("drain", 2): try await node.setDraining(Terminal.name(ofArgument: words[1]), true)
      case ("undrain", 2): try await node.setDraining(Terminal.name(ofArgument: words[1]), false)
      case ("forget", 2): try await node.forget(Terminal.name(ofArgument: words[1]))
      case ("reload", 1): try await options.reload(node)
      case ("leave", 1): try await leave(node)
      default: return "error: unknown command: \(Terminal.word(words.joined(separator: " ")))"
      }
      return "done"
    } catch {
      return "error: \(error)"
    }
  }

  /// Afterwards its end doesn't count as a failure; if it can't leave, it remains a member.
  private func leave(_ node: Node) async throws {
    signals.isLeaving.store(true, ordering: .sequentiallyConsistent)
    defer { signals.isLeaving.store(false, ordering: .sequentiallyConsistent) }
    try await node.leave()
  }
}
