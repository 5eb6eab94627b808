import AloftSystem
import AloftTLSSession

/// When a node's certificates expire, in seconds since 1970.
package struct CertificateExpiry: Hashable, Sendable {
  /// The first of the node's own chain to expire.
  package var node: Int
  /// The last of the authorities to expire: the file may keep old ones while they are replaced.
  package var authority: Int

  /// Nil if they can't be read.
  package init?(_ options: TLSOptions) {
    guard let own = try? Certificate.all(in: options.certificate, "").map(\.secondsLeft).min(),
      let last = try? Certificate.all(in: options.authorities, "").map(\.secondsLeft).max()
    else { return nil }
    let now = Int(TimeOfDay.milliseconds / 1_000)
    (node, authority) = (now + Int(own), now + Int(last))
  }
}
