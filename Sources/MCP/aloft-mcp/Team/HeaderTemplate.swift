import AloftMCP
import AloftSystem

/// The value of a header in a policy: text with `${file:PATH}` and `${claim:NAME}` in it. What a
/// file or a claim holds is never searched for further references.
struct HeaderTemplate: Equatable, Sendable {
  private enum Part: Equatable {
    case text(String)
    case claim(String)
  }

  private var parts: [Part] = []

  /// The headers of one server, by their names in lower case, with nil for `null`. Errors quote
  /// no value.
  /// - Parameter folder: from which the paths of files lead.
  static func table(_ object: JSONText, in folder: String) throws(Complaint) -> [String: Self?] {
    var all: [String: Self?] = [:]
    for (written, value) in object.members {
      let name: String = written.lowercased()
      guard OutboundRequest.isField(name: name, value: ""), !RemoteServer.reserved.contains(name),
        !name.hasPrefix("mcp-"), !all.keys.contains(name)
      else {
        throw Complaint(
          "\"headers\" must name each HTTP field once, and none of the transport's: '\(written)'")
      }
      guard value.kind == .string || value.kind == .null else {
        throw Complaint("the header \(name) must be a string or null")
      }
      var template: Self?
      if let text = value.string { template = try Self(text, of: name, in: folder) }
      all.updateValue(template, forKey: name)
    }
    return all
  }

  private init(_ text: String, of name: String, in folder: String) throws(Complaint) {
    var rest: Substring = text[...]
    while let open = rest.firstRange(of: "${") {
      parts.append(.text(String(rest[..<open.lowerBound])))
      let reference: Substring = rest[open.upperBound...].prefix { $0 != "}" }
      let argument = String(reference.drop { $0 != ":" }.dropFirst())
      guard reference.endIndex < rest.endIndex, !argument.isEmpty,
        reference.hasPrefix("claim:") || reference.hasPrefix("file:")
      else {
        throw Complaint("the header \(name) may refer to ${file:PATH} and ${claim:NAME} only")
      }
      if reference.hasPrefix("claim:") {
        parts.append(.claim(argument))
      } else {
        parts.append(.text(try Self.secret(at: (argument.first == "/" ? "" : folder) + argument)))
      }
      rest = rest[reference.endIndex...].dropFirst()
    }
    parts.append(.text(String(rest)))
    for case .text(let text) in parts where !OutboundRequest.isField(name: name, value: text) {
      throw Complaint("the header \(name) has a line end or another control character")
    }
    if claims.isEmpty { Redaction.add(header: name, try value(for: "")) }
  }

  /// The one line of a file, without the space around it.
  private static func secret(at path: String) throws(Complaint) -> String {
    let lines: [PlainText.Line] = try CommentedJSON.text(at: path).lines.filter { !$0.isEmpty }
    guard lines.count == 1, let secret = lines.first?.text else {
      throw Complaint("\(path) must have one line of text, the secret")
    }
    Redaction.add(secret)
    return secret
  }

  var claims: [String] {
    parts.compactMap { if case .claim(let name) = $0 { name } else { nil } }
  }

  /// - Throws: if the principal doesn't carry one of the claims.
  func value(for principal: String) throws(Complaint) -> String {
    var value: String = ""
    for part in parts {
      switch part {
      case .text(let text): value += text
      case .claim(let name):
        guard let text = CarriedClaims.value(of: name, in: principal) else {
          throw Complaint("the client's token has no verified claim '\(name)' for its headers")
        }
        value += text
      }
    }
    return value
  }
}
