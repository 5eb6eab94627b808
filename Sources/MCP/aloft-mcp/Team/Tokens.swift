import AloftSystem
import ArgumentParser
import NodeCommands

/// The tokens of a file, each with the name of its client.
enum Tokens {
  /// What an attacker can't find by trying.
  static let lengthMin = 16

  /// - Returns: names by their tokens.
  static func read(_ path: String, besideJWTs: Bool) throws -> [String: String] {
    let text: PlainText
    do { text = try OperatorFile.text(path) } catch {
      throw ValidationError("--token-file: \(error)")
    }
    var names: [String: String] = [:]
    for line in text.lines where !line.isEmpty && !line.isComment {
      func fault(_ what: String) -> ValidationError {
        ValidationError("--token-file: line \(line.number) of \(path) \(what)")
      }
      let words = line.text.split(whereSeparator: \.isWhitespace).map(String.init)
      guard words.count == 2 else { throw fault("must be a client's name, a space and its token") }
      guard !words.contains(where: Written.isTypographic) else {
        throw fault("has typographic quotation marks: write the name and the token without any")
      }
      guard !besideJWTs || !words[0].hasPrefix(JWTPrincipals.prefix) else {
        throw fault(
          "has a name that begins with '\(JWTPrincipals.prefix)', as only those of JWTs may")
      }
      guard words[1].utf8.count >= lengthMin, words[1].utf8.allSatisfy(isOfTokens) else {
        throw fault(
          "has a token that isn't \(lengthMin) or more letters, digits and characters of -._~+/=")
      }
      guard names.updateValue(words[0], forKey: words[1]) == nil else {
        throw fault("has the token of an earlier line")
      }
    }
    return names
  }

  /// RFC 6750, 2.1.
  private static func isOfTokens(_ byte: UInt8) -> Bool {
    switch byte {
    case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "A")...UInt8(ascii: "Z"),
      UInt8(ascii: "0")...UInt8(ascii: "9"):
      true
    default: "-._~+/=".utf8.contains(byte)
    }
  }
}
