import AloftCluster
import AloftNode

/// The defaults of `aloft-node run`, for both its parser and its help.
enum RunDefaults {
  /// The options that the library has, too.
  static let node = NodeOptions(name: "", keys: [], data: "")
  static let weight = String(node.weight)
  static let role: String = "\(node.role)"
  static let timing: String = node.timing.rawValue
  static let log: String = "text"
  static let logLevel: String = "info"
  static let joinWithin: String = "30s"

  /// In the syntax of `--principal-limits`.
  static var principalLimits: String {
    let limits: NodeOptions.PrincipalLimits = node.principalLimits
    return """
      sessions=\(limits.sessions), bytes=\(limits.bytes >> 20)MiB, clients=\(limits.clients), \
      requests=\(limits.requests), request-bytes=\(limits.requestBytes >> 20)MiB
      """
  }
}
