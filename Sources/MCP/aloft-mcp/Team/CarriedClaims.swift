import AloftJWT
import AloftSystem

/// The claims that a policy puts into a principal's headers.
///
/// The principal carries them after its ``Memberships``, as `claim:NAME=TEXT`. So they reach every
/// gateway that serves its session, and a token with other values can't continue that session.
enum CarriedClaims {
  private static let mark: String = "\tclaim:"
  /// Servers commonly refuse a header of more than 8 KiB.
  private static let bytesMax: Int = 4 << 10

  /// Leaves out a claim that is missing, empty, unreadable, unverified or too long.
  static func principal(_ member: String, carrying names: [String], of claims: JWTClaims) -> String
  {
    names.reduce(member) { principal, name in
      let texts: [String] = (claims.names(at: name) ?? []).map { escaped($0.text) }
      let value: String = texts.joined(separator: ",")
      guard 1...bytesMax ~= value.utf8.count, !claims.isUnverified(name) else { return principal }
      return principal + key(name) + value
    }
  }

  /// As it goes into a header.
  static func value(of name: String, in principal: String) -> String? {
    principal.firstRange(of: key(name)).map {
      String(principal[$0.upperBound...].prefix { $0 != "\t" })
    }
  }

  /// Without the claims, which its user may be able to change.
  static func member(_ principal: String) -> String {
    principal.utf8.firstRange(of: mark.utf8).map { String(principal[..<$0.lowerBound]) }
      ?? principal
  }

  private static func key(_ name: String) -> String {
    mark + escaped(name).replacing("=", with: "%3D") + "="
  }

  /// As in URLs: what could end the field, a quoted string or an element, or would be trimmed.
  private static func escaped(_ text: String) -> String {
    var plain: String = text.utf8.percentEncoded {
      JWTPrincipals.isPlain($0) && !"\"\\,;".utf8.contains($0)
    }
    if plain.hasPrefix(" ") { plain = "%20" + plain.dropFirst() }
    return plain.hasSuffix(" ") ? plain.dropLast() + "%20" : plain
  }
}
