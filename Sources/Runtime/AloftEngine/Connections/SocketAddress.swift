/// Where to listen or connect: an IP address with a port, or the path of a Unix-domain socket.
///
/// ```swift
/// SocketAddress("127.0.0.1", 7777)
/// SocketAddress("::1", 0)             // port 0: the system chooses
/// SocketAddress(unixPath: "/run/aloft.sock")
/// SocketAddress(text: "[::1]:7777")
/// ```
/// A host is an IP literal, or a name, which is resolved off the event loops. A listener is bound
/// to one address of a name, of IPv4 if there is one.
public enum SocketAddress: Hashable, Sendable, CustomStringConvertible {
  /// An IP literal, or a host's name, and a port.
  case ip(host: String, port: UInt16)
  /// A path of at most 107 bytes; a leading NUL names a socket of Linux's abstract name space.
  case unix(path: String)

  /// An IP address in the usual notation, and a port. It is checked when it is used.
  public init(_ host: String, _ port: UInt16) { self = .ip(host: host, port: port) }

  /// A path of at most 107 bytes; a leading NUL names a socket of Linux's abstract name space.
  public init(unixPath path: String) { self = .unix(path: path) }

  /// An address in the form of `description`: `127.0.0.1:80`, `[::1]:80`, `unix:/path`, and
  /// `unix:@name` in Linux's abstract name space. Nil for any other form. Whether the host is an IP
  /// literal is checked when it is used.
  public init?(text: String) {
    if text.hasPrefix("unix:") {
      let path = text.dropFirst(5)
      if path.isEmpty || path == "@" { return nil }
      self = .unix(path: path.first == "@" ? "\0\(path.dropFirst())" : String(path))
      return
    }
    guard let colon = text.utf8.lastIndex(of: UInt8(ascii: ":")),
      let port = Self.port(text[text.index(after: colon)...])
    else { return nil }
    var host = text[..<colon]
    if host.first == "[", host.last == "]" {
      host = host.dropFirst().dropLast()
      guard host.utf8.contains(UInt8(ascii: ":")) else { return nil }
    } else if host.utf8.contains(UInt8(ascii: ":")) {
      return nil
    }
    if host.isEmpty { return nil }
    self = .ip(host: String(host), port: port)
  }

  private static func port(_ text: Substring) -> UInt16? {
    guard !text.isEmpty, text.utf8.allSatisfy({ UInt8(ascii: "0")...UInt8(ascii: "9") ~= $0 })
    else { return nil }
    return UInt16(text)
  }

  /// The IP literal or the name, or the path.
  public var host: String {
    switch self {
    case .ip(let host, _): host
    case .unix(let path): path
    }
  }

  /// Nil for a Unix-domain socket.
  public var port: UInt16? {
    switch self {
    case .ip(_, let port): port
    case .unix: nil
    }
  }

  /// What `init(text:)` reads.
  public var description: String {
    switch self {
    case .ip(let host, let port):
      host.utf8.contains(UInt8(ascii: ":")) ? "[\(host)]:\(port)" : "\(host):\(port)"
    case .unix(let path):
      path.utf8.first == 0 ? "unix:@\(path.dropFirst())" : "unix:\(path)"
    }
  }
}
