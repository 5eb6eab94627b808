import AloftSystem
internal import AloftTLSSession
internal import COpenSSL
import Synchronization

/// The keys of session tickets (RFC 5077, 4). Each period has its own, and that of the period
/// before still opens tickets, so that each ticket is good for at least a period.
final class TicketKeys: Sendable {
  struct Key {
    let period: Int
    /// 16 bytes, which tickets begin with.
    let name: [UInt8]
    /// 32 bytes each.
    let cipher: [UInt8]
    let authentication: [UInt8]
  }

  /// Seconds.
  private let period: Int
  /// What keys are made from, so that other servers have the same; nil for random ones.
  private let secret: Secret<[UInt8]>?
  /// Seconds since the beginning of 1970.
  private let clock: @Sendable () -> Int
  private let keys = Mutex<[Key]>([])

  init(period: Int, secret: [UInt8]?, clock: @escaping @Sendable () -> Int) {
    self.period = period
    self.secret = secret.map(Secret.init)
    self.clock = clock
  }

  /// The key for new tickets; nil if OpenSSL has no random bytes.
  func current() -> Key? {
    let now = clock() / period
    return keys.withLock { key(now, now, &$0) }
  }

  /// The key of a ticket, and whether it is the one for new tickets, too.
  func find(_ name: UnsafeBufferPointer<UInt8>) -> (key: Key, isCurrent: Bool)? {
    let now = clock() / period
    return keys.withLock { keys in
      // The clock of another server may be ahead.
      for candidate in [now, now - 1, now + 1] {
        if let key = key(candidate, now, &keys), unsafe name.elementsEqual(key.name) {
          return (key, candidate == now)
        }
      }
      return nil
    }
  }

  /// The key of a period. A random one that isn't there can be made only for the present.
  private func key(_ wanted: Int, _ now: Int, _ keys: inout [Key]) -> Key? {
    if let known = keys.first(where: { $0.period == wanted }) { return known }
    guard wanted == now || secret != nil, let bytes = bytes(for: wanted) else { return nil }
    let made = Key(
      period: wanted, name: Array(bytes[..<16]), cipher: Array(bytes[16..<48]),
      authentication: Array(bytes[48..<80]))
    keys.removeAll { abs($0.period - now) > 1 }
    keys.append(made)
    return made
  }

  private func bytes(for period: Int) -> [UInt8]? {
    var bytes = [UInt8](repeating: 0, count: 96)
    guard let secret: [UInt8] = secret?.wrappedValue else {
      return unsafe RAND_bytes(&bytes, 96) == 1 ? bytes : nil
    }
    // Three blocks of HMAC-SHA-256, each of which names its purpose, period and number.
    for block in 0..<3 {
      var text = Array("aloft session ticket".utf8)
      for shift in stride(from: 56, through: 0, by: -8) {
        text.append(UInt8(truncatingIfNeeded: period >> shift))
      }
      text.append(UInt8(block))
      let made = unsafe bytes.withUnsafeMutableBufferPointer { memory in
        unsafe HMAC(
          EVP_sha256(), secret, Int32(secret.count), text, text.count,
          memory.baseAddress! + 32 * block, nil)
      }
      guard unsafe made != nil else { return nil }
    }
    return bytes
  }
}

extension TicketKeys {
  /// For OpenSSL's callback (SSL_CTX_set_tlsext_ticket_key_evp_cb(3)): sets the key of a ticket
  /// that is made or opened.
  func use(
    _ name: UnsafeMutablePointer<UInt8>, _ vector: UnsafeMutablePointer<UInt8>,
    _ cipher: OpaquePointer, _ authentication: OpaquePointer, isNew: Bool, isVersion13: Bool
  ) -> Int32 {
    let (refused, set, setAndRenewed, failed) = (Int32(0), Int32(1), Int32(2), Int32(-1))
    var found: (key: Key, isCurrent: Bool)?
    if isNew {
      guard let key = current(), unsafe RAND_bytes(vector, EVP_MAX_IV_LENGTH) == 1 else {
        return failed
      }
      unsafe name.update(from: key.name, count: 16)
      found = (key, true)
    } else {
      found = unsafe find(UnsafeBufferPointer(start: name, count: 16))
    }
    guard let (key, isCurrent) = found else { return refused }
    let isSet = unsafe aloft__ssl_ticket_key(
      cipher, authentication, key.cipher, key.authentication, vector, isNew ? 1 : 0)
    guard isSet == 1 else { return failed }
    // In TLS 1.3 a ticket is for one use, so that the client needs the next one.
    return isNew || isCurrent && !isVersion13 ? set : setAndRenewed
  }
}
