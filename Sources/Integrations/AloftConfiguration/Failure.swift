/// An invalid value of a configuration, with its key.
public struct ConfigurationFailure: Error, Hashable, Sendable, CustomStringConvertible {
  /// The key, as in the configuration file.
  public let key: String
  /// What is wrong with the value, and what is possible.
  public let reason: String
  public var description: String { "\(key): \(reason)" }
}
