internal import AloftSystem

/// What a client hands back with the answer to a question: the answers to earlier ones.
///
/// With a key it is signed, with its principal, the request that it belongs to, and its age. The
/// client might change it otherwise, which gives it no more than other answers would.
package struct RequestState {
  /// Users take their time for an answer.
  private static let secondsMax = 3_600

  let key: [UInt8]?
  let context: [String]

  package init(key: [UInt8]?, context: [String]) {
    self.key = key
    self.context = context
  }

  /// - Parameter now: seconds since 1970.
  package func seal(_ answers: JSON, at now: Int = WallClock.seconds) -> String {
    let text = answers.text
    guard let key else { return text }
    let end = String(now + Self.secondsMax)
    return "\(signature(key, end, text)).\(end).\(text)"
  }

  package func open(
    _ given: JSONText, at now: Int = WallClock.seconds
  ) throws(ProtocolError) -> JSONText {
    var text = given.string ?? ""
    if let key {
      let parts = text.split(separator: ".", maxSplits: 2, omittingEmptySubsequences: false)
      guard parts.count == 3, let end = Int(parts[1]), end >= now else { throw Self.refusal }
      text = String(parts[2])
      guard Self.isSame(String(parts[0]), signature(key, String(parts[1]), text)) else {
        throw Self.refusal
      }
    }
    guard let answers = try? JSONScanner.check(Array(text.utf8)), answers.kind == .object else {
      throw Self.refusal
    }
    return answers
  }

  private static let refusal = ProtocolError.invalidParams(
    "'requestState' is not what this server gave for this request, or it is too old: call again "
      + "without it")

  private func signature(_ key: [UInt8], _ end: String, _ text: String) -> String {
    // As JSON, because no part can then run into the next one.
    let parts = JSON.array((context + [end, text]).map(JSON.string))
    return SHA256.authenticate(parts.bytes, with: key).hexadecimal
  }

  /// In a time that doesn't tell how much is right.
  private static func isSame(_ a: String, _ b: String) -> Bool {
    a.utf8.count == b.utf8.count && zip(a.utf8, b.utf8).reduce(0) { $0 | ($1.0 ^ $1.1) } == 0
  }
}
