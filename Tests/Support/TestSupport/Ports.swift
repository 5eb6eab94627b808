import Glibc

/// A TCP socket of the loopback address, on a port that the system has chosen.
public struct LocalSocket: Sendable {
  public let descriptor: Int32
  public let port: UInt16

  /// - Parameters:
  ///   - backlog: how many connections wait to be accepted; nil for a socket that doesn't listen.
  ///   - receiveBuffer: bytes that its connections receive before they are read; nil for the
  ///     system's default.
  ///   - profile: the segment size and buffers of its connections.
  public init(
    backlog: Int32? = nil, receiveBuffer: Int32? = nil, profile: SocketProfile = .loopback
  ) throws {
    let descriptor = socket(AF_INET, Int32(SOCK_STREAM.rawValue), 0)
    profile.apply(to: descriptor)
    if var receiveBuffer {
      setsockopt(
        descriptor, SOL_SOCKET, SO_RCVBUF, &receiveBuffer, socklen_t(MemoryLayout<Int32>.size))
    }
    var address = loopback(0)
    var length = socklen_t(MemoryLayout<sockaddr_in>.size)
    let isReady = withUnsafeMutablePointer(to: &address) {
      $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
        bind(descriptor, $0, length) == 0
          && (backlog.map { listen(descriptor, $0) == 0 } ?? true)
          && getsockname(descriptor, $0, &length) == 0
      }
    }
    guard isReady else {
      let code = errno
      Glibc.close(descriptor)
      throw SocketFailure(call: "listen", code: code)
    }
    self.descriptor = descriptor
    port = UInt16(bigEndian: address.sin_port)
  }

  public func close() { Glibc.close(descriptor) }
}

public struct SocketFailure: Error {
  public let call: String
  public let code: Int32
}

/// Ports that were free a moment ago, none of those that the kernel gives to clients: one that
/// tries to connect before there is a server may be given that very port, and reach itself.
public func freePorts(_ count: Int) throws -> [UInt16] {
  var ports: Set<UInt16> = []
  while ports.count < count {
    let port = UInt16.random(in: 20_000..<32_000)
    let descriptor = socket(AF_INET, Int32(SOCK_STREAM.rawValue), 0)
    defer { close(descriptor) }
    var address = loopback(port)
    let status = withUnsafePointer(to: &address) {
      $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
        bind(descriptor, $0, socklen_t(MemoryLayout<sockaddr_in>.size))
      }
    }
    if status == 0 {
      ports.insert(port)
    } else if errno != EADDRINUSE {
      throw SocketFailure(call: "bind", code: errno)
    }
  }
  return Array(ports)
}

private func loopback(_ port: UInt16) -> sockaddr_in {
  var address = sockaddr_in()
  address.sin_family = sa_family_t(AF_INET)
  address.sin_port = port.bigEndian
  address.sin_addr.s_addr = UInt32(0x7F00_0001).bigEndian
  return address
}
