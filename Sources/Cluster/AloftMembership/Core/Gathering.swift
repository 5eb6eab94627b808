/// What a node without a cluster tells the others that expect to found one.
package struct FoundingWord: Hashable, Sendable {
  var name: String
  var role: MemberRole
  /// The number of nodes that it expects.
  var expected: UInt8
  /// The random number of its process, and the number of this word in it.
  var birth: UInt64
  var sequence: UInt64
  /// The random number of its candidacy; 0 for none. One that was withdrawn is never used again.
  var ticket: UInt64
  /// The candidacy that it backs; 0 for none.
  var backs: UInt64
  var isAnswer: Bool

  /// The lowest one founds: a node that votes and serves, if there is one.
  var rank: (UInt8, String) { (role.rawValue, name) }

  func write(_ writer: inout ByteWriter) {
    writer.put(name)
    writer.put(role.rawValue)
    writer.put(expected)
    for word in [birth, sequence, ticket, backs] { writer.put(word) }
    writer.put(isAnswer)
  }
}

extension FoundingWord {
  init(_ reader: inout ByteReader) throws(MalformedBytes) {
    name = try reader.text()
    role = try reader.value(MemberRole.self)
    expected = try reader.byte()
    birth = try reader.long()
    sequence = try reader.long()
    ticket = try reader.long()
    backs = try reader.long()
    isAnswer = try reader.bool()
  }
}

/// How empty nodes with the same options choose the one that founds their cluster.
///
/// A node is a candidate if it hears enough others, and none of a lower rank. It founds once the
/// expected number of nodes, itself included, has backed it for a while, in which no cluster has
/// answered. A node backs one candidate, until that one says that it has withdrawn: never by a
/// time-out, because a silent candidate may have founded. So two founders need twice the expected
/// number of processes.
struct Gathering {
  private(set) var own: FoundingWord
  private var heard: [String: (word: FoundingWord, at: UInt64)] = [:]
  /// The name of the candidate that it backs.
  private var backed: String?
  /// Since when enough nodes have backed this one.
  private var backedSince: UInt64?
  var askedAt: UInt64?

  init(_ description: MemberDescription, expected: UInt8, birth: UInt64) {
    own = FoundingWord(
      name: description.name, role: description.role, expected: expected, birth: birth,
      sequence: 0, ticket: 0, backs: 0, isAnswer: false)
  }

  mutating func word(isAnswer: Bool) -> FoundingWord {
    own.sequence += 1
    own.isAnswer = isAnswer
    return own
  }

  mutating func hear(_ word: FoundingWord, now: UInt64) {
    if let last: FoundingWord = heard[word.name]?.word, last.birth == word.birth,
      last.sequence >= word.sequence
    {
      return
    }
    if word.name != own.name { heard[word.name] = (word, now) }
  }

  /// There are other seeds to ask, which get the whole time to answer.
  mutating func waitAgain() { backedSince = nil }

  /// The latest words of the nodes that were heard within this time.
  func present(now: UInt64, within memory: UInt64) -> [FoundingWord] {
    heard.values.filter { now < $0.at + memory }.map(\.word)
  }

  /// Stands, withdraws or backs another node; returns true when this one is to found the cluster.
  /// - Parameters:
  ///   - memory: how long a word counts; a candidate has to be backed for twice as long.
  ///   - ticket: a random number other than 0.
  mutating func decide(now: UInt64, memory: UInt64, ticket: UInt64) -> Bool {
    if let backed {
      guard heard[backed]?.word.ticket != own.backs else { return false }
      (self.backed, own.backs) = (nil, 0)
    }
    let others: [FoundingWord] = present(now: now, within: memory)
    if let first: FoundingWord = others.min(by: { $0.rank < $1.rank }), first.rank < own.rank {
      (own.ticket, backedSince) = (0, nil)
      if first.ticket != 0 { (backed, own.backs) = (first.name, first.ticket) }
      return false
    }
    let needed: Int = Int(others.reduce(own.expected) { max($0, $1.expected) }) - 1
    if others.count < needed { own.ticket = 0 } else if own.ticket == 0 { own.ticket = ticket }
    guard own.ticket != 0, others.count(where: { $0.backs == own.ticket }) >= needed else {
      backedSince = nil
      return false
    }
    let since: UInt64 = backedSince ?? now
    backedSince = since
    return now >= since + 2 * memory
  }
}

extension ClusterCore {
  /// While it waits to found a cluster: the empty nodes that it hears, itself included. Nil once a
  /// cluster has answered.
  package var gathered: Int? {
    gathering.map { $0.present(now: now, within: 2 * options.lease).count + 1 }
  }

  /// Called at each tick.
  mutating func gather() {
    guard gathering != nil else { return }
    let ticket: UInt64 = random.next() | 1
    if gathering?.decide(now: now, memory: 2 * options.lease, ticket: ticket) == true {
      gathering = nil
      return found()
    }
    if let askedAt: UInt64 = gathering?.askedAt, now < askedAt + 2 * options.joinRetry { return }
    gathering?.askedAt = now
    guard let word: FoundingWord = gathering?.word(isAnswer: false) else { return }
    for seed in joining.seeds { act(.sendTo(address: seed, envelope(.founding(word)))) }
  }

  mutating func received(_ word: FoundingWord, from source: MessageSource) {
    gathering?.hear(word, now: now)
    guard !word.isAnswer else { return }
    if let answer: FoundingWord = gathering?.word(isAnswer: true) {
      reply(.founding(answer), to: source)
    } else if identity.cluster != 0 {
      // Its envelope shows that there is a cluster.
      reply(.redirected(address: ""), to: source)
    }
  }

  /// Begins a cluster of one node.
  mutating func found() {
    identity = NodeIdentity(
      cluster: random.next() | 1, id: NodeID(rawValue: 1), incarnation: Incarnation(rawValue: 0))
    hasFounded = true
    enter(.returning)
    act(.keep(identity))
    act(.startLog(identity, isFounder: true))
  }
}
