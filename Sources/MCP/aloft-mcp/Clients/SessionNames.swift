import AloftHTTP
import AloftMCP

/// The ids of sessions as clients know them at the path of one server: `ID@SERVER`.
///
/// All endpoints have one table of sessions, and anybody can append a name to an id. So a token
/// that is valid only at this path gets and needs `ID@SIGNATURE@SERVER`. Others keep the plain
/// form, which earlier versions in a cluster understand.
struct SessionNames: Sendable {
  /// Without a cluster no session outlives the process.
  private static let processKey: [UInt8] = Array(UnguessableID.make().utf8)

  private let suffix: String
  private let gateway: Gateway
  private let cluster: GatewayCluster?

  init(at server: String, _ gateway: Gateway, _ cluster: GatewayCluster?) {
    suffix = "@" + server
    self.gateway = gateway
    self.cluster = cluster
  }

  /// Takes the id of a session that the request has begun.
  func forClient(_ id: String, of request: HTTPRequest) async throws -> String {
    await isValidAtAllPaths(request) ? id + suffix : try await signed(id)
  }

  /// Nil unless the request may use that session here.
  func forTable(_ name: String, of request: HTTPRequest) async throws -> String? {
    guard name.hasSuffix(suffix) else { return nil }
    let id = String(name.prefix { $0 != "@" })
    if name == id + suffix { return await isValidAtAllPaths(request) ? id : nil }
    let expected: String = try await signed(id)
    // The time of a comparison of hashes says nothing about the signature.
    return SHA256.hash(Array(name.utf8)) == SHA256.hash(Array(expected.utf8)) ? id : nil
  }

  private func isValidAtAllPaths(_ request: HTTPRequest) async -> Bool {
    guard gateway.options.resource != nil else { return true }
    let token: Substring = request.fields["authorization"]?.split(separator: " ").last ?? ""
    return await gateway.team.tokens.isValidAtAllPaths(String(token))
  }

  private func signed(_ id: String) async throws -> String {
    let key: [UInt8] = try await cluster?.signingKey() ?? Self.processKey
    let code: [UInt8] = SHA256.authenticate(Array((id + suffix).utf8), with: key)
    let signature: UInt128 = code.prefix(16).reduce(0) { $0 << 8 | UInt128($1) }
    return "\(id)@\(String(signature, radix: 16))\(suffix)"
  }
}
