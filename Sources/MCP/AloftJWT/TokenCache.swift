import COpenSSL
import Synchronization

/// What is known of the tokens that were verified lately, for any thread. It has only their SHA-256
/// hashes, so neither its memory nor the time of a look-up gives a token away.
package final class TokenCache<Value: Sendable>: Sendable {
  private typealias Hash = SIMD4<UInt64>

  private struct Generations {
    var young: [Hash: Value] = [:]
    var old: [Hash: Value] = [:]
    var youngBytes: Int = 0
  }

  /// Of the tokens in a generation: some 5,000 usual ones. Those in use move to the next.
  private let bytesMax: Int
  private let generations: Mutex<Generations> = .init(Generations())

  package init(bytesMax: Int = 8 << 20) { self.bytesMax = bytesMax }

  package func value(for token: String) -> Value? {
    guard let hash: Hash = Self.hash(of: token) else { return nil }
    let (young, old): (Value?, Value?) = generations.withLock { all in
      if let value: Value = all.young[hash] { return (value, nil) }
      return (nil, all.old.removeValue(forKey: hash))
    }
    if let old { keep(old, for: hash, bytes: token.utf8.count) }
    return young ?? old
  }

  package func keep(_ value: Value, for token: String) {
    if let hash: Hash = Self.hash(of: token) { keep(value, for: hash, bytes: token.utf8.count) }
  }

  private func keep(_ value: Value, for hash: Hash, bytes: Int) {
    // What is forgotten is freed outside of the lock.
    _ = generations.withLock { all -> [Hash: Value]? in
      all.young[hash] = value
      all.youngBytes += bytes
      guard all.youngBytes >= bytesMax else { return nil }
      defer { all = Generations(old: all.young) }
      return all.old
    }
  }

  /// Nil if OpenSSL lacks the memory.
  private static func hash(of token: String) -> Hash? {
    var token: String = token
    var hash: Hash = .zero
    let status: Int32 = unsafe withUnsafeMutableBytes(of: &hash) { digest in
      let target = unsafe digest.assumingMemoryBound(to: UInt8.self).baseAddress
      return token.withUTF8 {
        unsafe EVP_Digest($0.baseAddress, $0.count, target, nil, EVP_sha256(), nil)
      }
    }
    return status == 1 ? hash : nil
  }
}
