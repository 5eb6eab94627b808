internal import AloftMCPCore

/// Names a run's questions, so that an answer counts only for the question that the user saw.
struct TaskQuestions: Sendable {
  /// Questions of earlier runs since the last save that this run hasn't asked again.
  private var inherited: [(name: String, digest: String)]
  /// The numbers of answers that format 1 has stored, without a digest: they count by position.
  private var unidentified: [Int]
  /// Those of earlier runs that have no answer.
  private var open: Set<String>
  /// The greatest number that a question of the task has had.
  private(set) var count: Int

  init(_ record: TaskRecord) {
    open = Set(record.questions.map(\.name))
    unidentified =
      record.answers.map(\.name).filter { name in !record.digests.contains { $0.name == name } }
      .compactMap(Self.number).filter { $0 > record.askedBefore }.sorted()
    inherited =
      record.digests.filter { one in record.answers.contains { $0.name == one.name } }
      + record.questions.map { (name: $0.name, digest: $0.value.digest) }
    let names: [String] = (record.questions + record.answers).map(\.name)
    let numbers: [Int] = names.compactMap(Self.number)
    count = max(record.asked, record.askedBefore, numbers.max() ?? 0)
  }

  private static func number(_ name: String) -> Int? { Int(name.dropFirst("question".count)) }

  /// The name for a question, and the open ones of earlier runs that it replaces.
  mutating func name(for digest: String) -> (name: String, withdrawn: [String]) {
    if let index: Int = inherited.firstIndex(where: { $0.digest == digest }) {
      open.remove(inherited[index].name)
      return (inherited.remove(at: index).name, [])
    }
    if !unidentified.isEmpty { return ("question\(unidentified.removeFirst())", []) }
    count += 1
    return ("question\(count)", withdrawOpen())
  }

  /// The tool saves: what it asks from now on is new. Returns the questions to withdraw.
  mutating func save() -> [String] {
    (inherited, unidentified) = ([], [])
    return withdrawOpen()
  }

  private mutating func withdrawOpen() -> [String] {
    defer { open = [] }
    inherited.removeAll { [open] in open.contains($0.name) }
    return open.sorted()
  }
}
