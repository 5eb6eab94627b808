package import AloftEngine

/// What an `aloft_tls` points to. The module AloftTLSC makes them, so that the library without it
/// needs no OpenSSL.
package final class SecurityHandle: OpaqueObject, Sendable {
  /// For the connections of a listener, or for those that are opened.
  package let security: ConnectionSecurity
  /// A server whose certificates can be replaced; nil for a client.
  package let server: (any Sendable)?

  package init(_ security: ConnectionSecurity, server: (any Sendable)? = nil) {
    self.security = security
    self.server = server
  }

  package static var parameter: StaticString { "tls" }
}
