import AloftMCP
import AloftSystem

/// The cookies of one remote session, which libcurl stores and sends (RFC 6265). Each jar has a
/// share handle of its own, so no session gets another's cookies.
@safe
final class CookieJar {
  /// What section 6.1 demands. libcurl has no limit for a jar.
  private static let countMax: Int = 50

  private var share: LibCurl.Handle = nil

  /// A transfer retains its request, and that its jar, so no transfer uses the handle any more.
  deinit {
    if let share = unsafe share { _ = try? unsafe LibCurl.shared.get().shareCleanup(share) }
  }

  /// Lets a transfer send and store these cookies. Returns false if libcurl refuses.
  /// - Parameter configured: `Cookie` of the entry's headers. The server's cookies replace its own.
  func attach(to easy: LibCurl.Handle, _ library: LibCurl, path: String, configured: String?)
    -> Bool
  {
    if unsafe share == nil { unsafe share = library.makeCookieShare() }
    guard unsafe share != nil, unsafe library.set(easy, .share, pointer: share),
      unsafe library.set(easy, .cookieFile, pointer: "")
    else { return false }
    var lines: [String] = unsafe library.cookies(of: easy)
    if lines.count > Self.countMax {
      // The oldest give way.
      lines = lines.suffix(Self.countMax)
      for line in ["ALL"] + lines { unsafe library.set(easy, .cookieList, pointer: line) }
    }
    let replaced: [Substring] = lines.compactMap { Self.name(of: $0, dueAt: path) }
    let kept: [Substring] = (configured ?? "").split(separator: ";").map(PlainText.Line.trimmed)
      .filter { !replaced.contains($0.prefix { $0 != "=" }) }
    if kept.isEmpty { return true }
    return unsafe library.set(easy, .cookie, pointer: kept.joined(separator: "; "))
  }

  /// - Parameter line: domain, subdomains, path, secure, expiry, name and value, between tabs.
  private static func name(of line: String, dueAt path: String) -> Substring? {
    let fields: [Substring] = line.split(separator: "\t", omittingEmptySubsequences: false)
    guard fields.count == 7, let expiry = Int(fields[4]),
      expiry == 0 || expiry >= WallClock.milliseconds / 1_000,
      (path + "/").hasPrefix(fields[2].hasSuffix("/") ? fields[2] : fields[2] + "/")
    else { return nil }
    return fields[5]
  }
}
