import AloftCluster
import AloftNode
import AloftOperations
import AloftSystem

/// The control socket's requests about entities: `[json] entities VERB WORD...`. A name may have
/// any characters, so the words are hexadecimal.
struct EntityAnswers {
  private let isJSON: Bool
  private let verb: Substring
  private let words: [String]

  init(_ line: Substring) {
    isJSON = line.hasPrefix("json ")
    let all: ArraySlice<Substring> = line.split(separator: " ", omittingEmptySubsequences: false)
      .dropFirst(isJSON ? 2 : 1)
    verb = all.first ?? ""
    words = all.dropFirst().map { word in
      let digits: [UInt8] = word.compactMap(\.hexDigitValue).map { UInt8($0) }
      let bytes: [UInt8] = (0..<digits.count / 2).map { digits[2 * $0] << 4 | digits[2 * $0 + 1] }
      return String(decoding: bytes, as: UTF8.self)
    }
  }

  static func takes(_ line: Substring) -> Bool {
    line.hasPrefix("entities ") || line.hasPrefix("json entities ")
  }

  /// The request with these arguments, of which the first two are a kind and a name.
  static func line(_ verb: String, _ arguments: [String]) throws -> String {
    let words: [String] = arguments.map(Terminal.name(ofArgument:))
    do throws(EntityError) {
      if let kind: String = words.first {
        _ = try EntityName(kind: kind, name: words.dropFirst().first ?? "any")
      }
    } catch {
      throw UserError(error.text)
    }
    return (["entities", verb] + words.map { $0.utf8.hexadecimal }).joined(separator: " ")
  }

  /// The request for a list. With a prefix, an empty word stands for all kinds.
  static func line(_ verb: String, kind: String?, prefix: String?) throws -> String {
    let start: String = try line(verb, kind.map { [$0] } ?? [])
    guard let prefix, !prefix.isEmpty else { return start }
    return start + (kind == nil ? "  " : " ") + Terminal.name(ofArgument: prefix).utf8.hexadecimal
  }

  /// The answer's last lines. A list writes all of its own to `reply` before, as it gets them.
  func text(at node: Node?, _ reply: ControlReply) async -> String {
    guard let node else { return "error: the node isn't a member of a cluster yet, or no longer" }
    do {
      switch (verb, words.count) {
      case ("list", 0...2) where !isJSON, ("overdue", 0...2) where !isJSON:
        let list = EntityListCursor(
          kind: words.first.flatMap { $0.isEmpty ? nil : $0 },
          prefix: words.dropFirst().first ?? "",
          isOverdue: verb == "overdue")
        try await node.listEntities(list) { names in
          let lines: [String] = names.map { EntityList.line(kind: $0.kindName, name: $0.name) }
          try await reply.write(Array(lines.joined().utf8))
        }
        return ""
      case ("show", 2):
        guard let found: EntityDescription = try await entity(at: node).describe() else { break }
        return isJSON ? Self.json(of: found).description : Self.lines(of: found)
      case ("retry", 2): if try await entity(at: node).retry() { return "done" }
      case ("remove", 2): if try await entity(at: node).remove() { return "done" }
      case ("remove", 3):
        if try await entity(at: node).remove(message: UInt64(words[2]) ?? 0) { return "done" }
        return
          "error: its outbox has no message \(Terminal.word(words[2])): `entities show` lists it"
      default: return "error: unknown command: entities \(Terminal.word(String(verb)))"
      }
    } catch {
      return "error: " + Self.sentence("\(error)")
    }
    return "error: there is no entity \(Terminal.word(words[0])) \(Terminal.word(words[1])): "
      + "`entities list` lists them"
  }

  private func entity(at node: Node) -> EntityReference { node.entities(words[0])[words[1]] }

  private static func sentence(_ text: String) -> String {
    text.split(separator: " ").map { Terminal.word(String($0)) }.joined(separator: " ")
  }

  private static func milliseconds(_ time: Duration) -> Int64 {
    Int64((time / .milliseconds(1)).rounded())
  }

  /// Bytes are a text if they are UTF-8, and otherwise hexadecimal under another name.
  private static func field(_ name: String, _ bytes: [UInt8]) -> (name: String, text: String) {
    String(validating: bytes, as: UTF8.self).map { (name, $0) } ?? (
      name + "_hex", bytes.hexadecimal
    )
  }

  private static func json(of found: EntityDescription) -> JSONOutput {
    let state: (name: String, text: String) = field("state", found.state)
    let outbox: [JSONOutput] = found.outbox.map { message in
      let body: (name: String, text: String) = field("message", message.bytes)
      let role: String? = message.role == .message ? nil : message.role.rawValue
      let more: [(String, JSONOutput)] = [
        ("role", role), ("timer_id", message.timerID), ("last_error", message.lastError),
      ].compactMap { name, text in text.map { (name, .text($0)) } }
      return .object(
        [
          ("id", .whole(Int64(message.id))), ("kind", .text(message.kind)),
          ("name", .text(message.name)), ("due_in_ms", .whole(milliseconds(message.dueIn))),
          (body.name, .text(body.text)),
        ] + more)
    }
    return .object([
      (state.name, .text(state.text)),
      ("alarm_in_ms", found.alarmIn.map { .whole(milliseconds($0)) } ?? .null),
      ("senders", .whole(Int64(found.senderCount))), ("outbox", .list(outbox)),
    ])
  }

  private static func lines(of found: EntityDescription) -> String {
    func shown(_ bytes: [UInt8]) -> String {
      String(validating: bytes, as: UTF8.self).map(Terminal.word) ?? "0x" + bytes.hexadecimal
    }
    let rows: [[String]] = found.outbox.map {
      [
        "\($0.id)", $0.role == .message ? Terminal.argument($0.kind) : "(\($0.role))",
        Terminal.argument($0.name),
        "\(milliseconds($0.dueIn))", shown($0.bytes),
      ]
    }
    let head: [[String]] = rows.isEmpty ? [] : [["id", "kind", "name", "due-in-ms", "message"]]
    let facts: [String] = [
      "state \(shown(found.state))",
      "alarm-in-ms \(found.alarmIn.map { "\(milliseconds($0))" } ?? "none")",
      "senders \(found.senderCount)", "outbox \(rows.count)",
    ]
    let notes: [String] = found.outbox.flatMap { message in
      [("timer", message.timerID), ("error", message.lastError)].compactMap { name, text in
        text.map { "\(name) \(message.id) \(sentence($0))" }
      }
    }
    return (facts + Terminal.table(head + rows) + notes).joined(separator: "\n")
  }
}
