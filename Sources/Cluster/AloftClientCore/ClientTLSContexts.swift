import AloftEngine
import AloftLinks
import Synchronization

/// What encrypted clients share that live on the same loop and trust the same authorities: to make
/// a TLS context takes as long as the client's part of a handshake, and each has memory of its own.
package final class ClientTLS {
  let context: ClusterTLSContext
  let window = DialWindow()

  init(_ context: ClusterTLSContext) { self.context = context }
}

/// The shared parts of this process's clients.
final class ClientTLSContexts: Sendable {
  static let shared = ClientTLSContexts()

  private struct Key: Hashable {
    let loop: ObjectIdentifier
    let authorities: [UInt8]
  }

  /// It exists as long as clients use it.
  private struct Entry: @unchecked Sendable {
    // @unchecked: it is used on its loop only; other threads pass it on.
    weak var shared: ClientTLS?
  }

  private struct Contexts {
    var entries: [Key: Entry] = [:]
    /// With more entries, those without clients are removed.
    var entriesMax = 16
  }
  private let contexts = Mutex(Contexts())

  /// Any thread. The result is for the loop's thread.
  /// - Parameter authorities: their certificates, in PEM.
  func find(
    trusting authorities: [UInt8], on loop: EventLoop
  ) throws(LinkError) -> ClientTLS {
    let key = Key(loop: ObjectIdentifier(loop), authorities: authorities)
    if let known = contexts.withLock({ $0.entries[key] })?.shared { return known }
    let options = TLSOptions(certificate: [], privateKey: [], authorities: authorities)
    let made = ClientTLS(try ClusterTLSContext(options, asksAlways: false))
    let entry = Entry(shared: made)
    contexts.withLock { contexts in
      contexts.entries[key] = entry
      guard contexts.entries.count > contexts.entriesMax else { return }
      contexts.entries = contexts.entries.filter { $0.value.shared != nil }
      contexts.entriesMax = max(16, 2 * contexts.entries.count)
    }
    return made
  }
}
