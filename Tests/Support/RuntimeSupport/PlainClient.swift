import Aloft
import Foundation
import Glibc
import TestSupport

/// A plain blocking socket on this machine, no wait of which is longer than twenty seconds.
package struct PlainClient: Sendable {
  private let descriptor: Int32

  package struct Failure: Error { package let errno: Int32 }

  package init(_ address: SocketAddress, profile: SocketProfile = .loopback) throws {
    var name = sockaddr_in()
    name.sin_family = sa_family_t(AF_INET)
    name.sin_port = (address.port ?? 0).bigEndian
    name.sin_addr.s_addr = UInt32(0x7F00_0001).bigEndian
    try self.init(AF_INET, &name, profile)
  }

  package init(unixPath: String) throws {
    var name = sockaddr_un()
    name.sun_family = sa_family_t(AF_UNIX)
    withUnsafeMutableBytes(of: &name.sun_path) { $0.copyBytes(from: unixPath.utf8) }
    try self.init(AF_UNIX, &name, .loopback)
  }

  private init<Name>(_ family: Int32, _ name: inout Name, _ profile: SocketProfile) throws {
    descriptor = socket(family, Int32(SOCK_STREAM.rawValue), 0)
    profile.apply(to: descriptor)
    var limit = timeval(tv_sec: 20, tv_usec: 0)
    setsockopt(
      descriptor, SOL_SOCKET, SO_RCVTIMEO, &limit, socklen_t(MemoryLayout<timeval>.size))
    let status = withUnsafePointer(to: &name) {
      $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
        Glibc.connect(descriptor, $0, socklen_t(MemoryLayout<Name>.size))
      }
    }
    guard status == 0 else {
      let failure = Failure(errno: errno)
      close()
      throw failure
    }
  }

  package func send(_ text: String) -> Bool { send(bytes: Array(text.utf8)) }

  package func send(bytes: [UInt8]) -> Bool {
    Glibc.send(descriptor, bytes, bytes.count, Int32(MSG_NOSIGNAL)) == bytes.count
  }

  /// What has come; "" at the end.
  package func receive() -> String {
    var buffer = [UInt8](repeating: 0, count: 4_096)
    let count = recv(descriptor, &buffer, buffer.count, 0)
    return String(decoding: buffer.prefix(max(count, 0)), as: UTF8.self)
  }

  package func receiveAll() -> String {
    var all = ""
    while true {
      let more = receive()
      if more.isEmpty { return all }
      all += more
    }
  }

  /// Reads to the end; how many bytes.
  package func drain() -> Int {
    var buffer = [UInt8](repeating: 0, count: 1 << 18)
    var total = 0
    while true {
      let count = recv(descriptor, &buffer, buffer.count, 0)
      if count <= 0 { return total }
      total += count
    }
  }

  /// Reads to the end, and says how the connection ended: `errno` is 0 after an orderly end,
  /// `ECONNRESET` after a reset, and `EAGAIN` if nothing arrived for twenty seconds.
  package func receiveToEnd() -> (bytes: [UInt8], errno: Int32) {
    var bytes: [UInt8] = []
    while true {
      let (more, code) = receiveBytes()
      if more.isEmpty { return (bytes, code) }
      bytes += more
    }
  }

  /// Reads once. No bytes mean the end, whose `errno` is as for `receiveToEnd`.
  package func receiveBytes() -> (bytes: [UInt8], errno: Int32) {
    var buffer = [UInt8](repeating: 0, count: 1 << 16)
    while true {
      let count = recv(descriptor, &buffer, buffer.count, 0)
      if count >= 0 { return (Array(buffer.prefix(count)), 0) }
      if errno != EINTR { return ([], errno) }
    }
  }

  /// As `receiveToEnd`, without blocking a thread of Swift's tasks.
  package func receiveToEndOnThread() async -> (bytes: [UInt8], errno: Int32) {
    await withCheckedContinuation { done in
      Thread.detachNewThread { done.resume(returning: receiveToEnd()) }
    }
  }

  package func finish() { shutdown(descriptor, Int32(SHUT_WR)) }

  package func reset() {
    var now = linger(l_onoff: 1, l_linger: 0)
    setsockopt(descriptor, SOL_SOCKET, SO_LINGER, &now, socklen_t(MemoryLayout<linger>.size))
    close()
  }

  package func close() { _ = Glibc.close(descriptor) }
}
