import Aloft
import AloftAtomics
public import AloftHTTPCodec
import AloftSystem

extension HTTPResponse {
  /// Decides whether browsers send a cookie with requests that another site causes.
  public enum SameSite: String, Sendable {
    /// Browsers never send the cookie from another site.
    case strict = "Strict"
    /// Browsers send the cookie when the user follows a link from another site.
    case lax = "Lax"
    /// Browsers always send the cookie, which must be secure.
    case none = "None"
  }

  /// Sends the client to another URL. Characters that a URL can't contain are percent-encoded.
  ///
  /// Check a location that a client has supplied, because it can name any site.
  /// - Parameters:
  ///   - location: an absolute or a relative URL.
  ///   - status: by default 303, which the client follows with GET.
  public static func redirect(to location: String, _ status: HTTPStatus = .seeOther) -> HTTPResponse
  {
    HTTPResponse(status, ["location": percentEncode(location, reserved: "\"<>\\")])
  }

  /// Browsers silently drop a cookie whose name and value are longer (RFC 6265, 6.1).
  private static let cookieBytesMax: Int = 4_096

  /// Adds a cookie, by default with `Path=/`, `Secure`, `HttpOnly` and `SameSite=Lax`.
  /// - Parameters:
  ///   - name: letters, digits and ``!#$%&'*+-.^_`|~``.
  ///   - value: any text. It is percent-encoded where necessary, and `HTTPRequest.cookies` decodes
  ///     it.
  ///   - maxAge: how long the browser keeps the cookie. Without it, until the browser closes.
  ///   - path: the browser sends the cookie for this path and those below it.
  ///   - domain: also sends the cookie to the subdomains of this domain.
  ///   - sameSite: whether requests from other sites have the cookie.
  ///   - secure: whether the cookie needs HTTPS.
  ///   - httpOnly: whether the cookie is hidden from scripts.
  /// - Throws: An `AloftError` for an invalid name or attribute, or above 4,096 encoded bytes.
  public mutating func setCookie(
    _ name: String, _ value: String, maxAge: Duration? = nil, path: String = "/",
    domain: String? = nil, sameSite: SameSite = .lax, secure: Bool = true, httpOnly: Bool = true
  ) throws {
    func require(_ condition: Bool, _ rule: String) throws {
      if !condition { throw AloftError(.invalidOption, "cookie \(name.debugDescription): \(rule)") }
    }
    let encoded: String = percentEncode(value, reserved: "\"%,;\\")
    try require(HTTPFields.isName(name), "a name may have letters, digits and !#$%&'*+-.^_`|~")
    try require(
      name.utf8.count + encoded.utf8.count <= Self.cookieBytesMax,
      "browsers drop a cookie of more than \(Self.cookieBytesMax) bytes; store it in a session")
    try require(path.hasPrefix("/"), "the path must begin with a slash")
    try require(domain.map(HTTPFields.isName) ?? true, "the domain must be a host name")
    try require(secure || sameSite != .none, "browsers drop SameSite=None unless it is secure")
    try require(
      secure || !name.lowercased().hasPrefix("__secure-"), "this name needs a secure cookie")
    try require(
      secure && path == "/" && domain == nil || !name.lowercased().hasPrefix("__host-"),
      "this name needs a secure cookie with the path / and no domain")
    var line: String = "\(name)=\(encoded); Path=\(percentEncode(path, reserved: ";"))"
    if let domain { line += "; Domain=\(domain)" }
    if let maxAge { line += "; Max-Age=\(max(maxAge.components.seconds, maxAge > .zero ? 1 : 0))" }
    if secure { line += "; Secure" }
    if httpOnly { line += "; HttpOnly" }
    fields.add("set-cookie", line + "; SameSite=\(sameSite.rawValue)")
  }

  /// Makes the browser delete a cookie. The arguments must be those that it was set with.
  /// - Throws: The errors of `setCookie`.
  public mutating func removeCookie(
    _ name: String, path: String = "/", domain: String? = nil, sameSite: SameSite = .lax,
    secure: Bool = true
  ) throws {
    try setCookie(
      name, "", maxAge: .zero, path: path, domain: domain, sameSite: sameSite, secure: secure)
  }
}

/// Percent-encodes the bytes in `reserved`, and all that aren't visible ASCII characters.
private func percentEncode(_ text: String, reserved: String) -> String {
  text.utf8.percentEncoded { 0x21...0x7E ~= $0 && !reserved.utf8.contains($0) }
}
