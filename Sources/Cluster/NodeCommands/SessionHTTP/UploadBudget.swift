import AloftHTTP
import AloftHTTPCodec
import Synchronization

/// Limits the memory that the incomplete bodies of each token's requests take.
final class UploadBudget: Sendable {
  private static let bytesMax: Int = 32 << 20

  private let reserved: Mutex<[String: Int]> = .init([:])

  /// Reads a request's body.
  /// - Parameter owner: the token's principal, or its prefix.
  /// - Throws: 503 while the owner's other uploads take too much memory; the errors of `collect`.
  func collect(_ request: HTTPRequest, for owner: String) async throws -> [UInt8] {
    let max: Int = SessionHTTPRequest.stateBytesMax
    let count: Int = if case .length(let length) = request.head.framing { length } else { max }
    let total: Int = add(count, for: owner)
    defer { add(-count, for: owner) }
    guard total <= Self.bytesMax else {
      throw HTTPError(.serviceUnavailable, "this token has too many uploads in progress")
    }
    return try await request.body.collect(upTo: max)
  }

  @discardableResult
  private func add(_ count: Int, for owner: String) -> Int {
    reserved.withLock { reserved in
      let total: Int = reserved[owner, default: 0] + count
      reserved[owner] = total == 0 ? nil : total
      return total
    }
  }
}
