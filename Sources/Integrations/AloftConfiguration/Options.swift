public import Aloft
public import AloftNode
public import Configuration

extension Runtime.Options {
  /// Options from the keys `eventLoops`, `connectionsMax`, `timersMax`, `inboxCapacity`,
  /// `busyPollMicroseconds` and `privateDescriptors`; missing ones keep their defaults.
  ///
  /// ```swift
  /// let config = ConfigReader(provider: EnvironmentVariablesProvider())
  /// let runtime = try Runtime(.init(config.scoped(to: "aloft")))     // ALOFT_EVENT_LOOPS=2
  /// ```
  /// If a value can't be read or is out of range, `Runtime.init` throws an error that names it.
  public init(_ config: ConfigReader) {
    self.init()
    let values = Values(config: config)
    do throws(ConfigurationFailure) {
      eventLoops = try values.whole("eventLoops") ?? eventLoops
      connectionsMax = try values.whole("connectionsMax") ?? connectionsMax
      timersMax = try values.whole("timersMax") ?? timersMax
      inboxCapacity = try values.whole("inboxCapacity") ?? inboxCapacity
      busyPoll = try values.duration("busyPollMicroseconds", unit: .microseconds(1))
      privateDescriptors = try values.flag("privateDescriptors") ?? privateDescriptors
    } catch {
      misread = error.description
    }
  }
}

extension NodeOptions {
  /// Options from the keys `name`, `data` and `keys`, which are required, and `listen`,
  /// `advertise`, `seeds`, `cluster`, `zone`, `weight`, `role`, `timing`, `formatVersionMax`,
  /// `writeWaitMax`, `lendOnlyAttached` and `plaintextOffLoopback`. Addresses are texts such as
  /// `10.0.0.1:7000`; seeds may also be `nodes.example:7000`. With `store` there is no `data`, and
  /// `name`, `storeReplicated`, `storePasswordFile` and `storePlaintext` are optional. `keys` and
  /// `store` are read as secrets.
  ///
  /// ```swift
  /// let node = try await runtime.join(NodeOptions(config.scoped(to: "aloft.node")))
  /// ```
  /// Certificates are files: read them, and set `tls`.
  /// - Throws: ``ConfigurationFailure`` with the key of a missing or invalid value.
  public init(_ config: ConfigReader) throws {
    let values = Values(config: config)
    guard let keys = try values.keys(), !keys.isEmpty else {
      throw ConfigurationFailure(key: "keys", reason: "a node needs the cluster's key")
    }
    let (name, data): (String?, String?) = (try values.text("name"), try values.text("data"))
    if let store: String = config.string(forKey: "store", isSecret: true), !store.isEmpty {
      self.init(keys: keys.map { Array($0.utf8) }, store: store)
      (self.name, self.data) = (name ?? self.name, data ?? "")
    } else {
      guard let name else { throw ConfigurationFailure(key: "name", reason: "a node needs a name") }
      guard let data else {
        throw ConfigurationFailure(key: "data", reason: "a node needs a data directory")
      }
      self.init(name: name, keys: keys.map { Array($0.utf8) }, data: data)
    }
    isStoreReplicated = try values.flag("storeReplicated") ?? false
    storePasswordFile = try values.text("storePasswordFile")
    storeAllowsPlaintext = try values.flag("storePlaintext")
    listen = try values.text("listen").map { try Self.address($0, "listen") } ?? listen
    advertise = try values.text("advertise").map { try Self.address($0, "advertise") }
    seeds = try (values.words("seeds") ?? []).map { try Self.address($0, "seeds") }
    cluster = try values.text("cluster") ?? cluster
    zone = config.string(forKey: "zone") == "" ? "" : try values.text("zone") ?? zone
    if let value = try values.whole("weight") {
      guard let weight = UInt16(exactly: value) else {
        throw ConfigurationFailure(
          key: "weight",
          reason: "must be between 0 and 65,535, not \(value)")
      }
      self.weight = weight
    }
    if let value = try values.whole("formatVersionMax") {
      let limits: ClosedRange<Int> = Self.formatVersionLimits
      guard limits.contains(Int(clamping: value)) else {
        throw ConfigurationFailure(
          key: "formatVersionMax",
          reason: "must be between \(limits.lowerBound) and \(limits.upperBound), not \(value)")
      }
      formatVersionMax = Int(value)
    }
    writeWaitMax = try values.duration("writeWaitMax", unit: .seconds(1))
    if let time: Duration = writeWaitMax, (try? checkWriteWaitMax()) == nil {
      throw ConfigurationFailure(
        key: "writeWaitMax", reason: "must be a time from 100ms to 1m, not \(time)")
    }
    if let text = try values.text("role") { role = try Self.role(text.lowercased()) }
    if let text = try values.text("timing") {
      guard let timing = Timing(rawValue: text.lowercased()) else {
        throw ConfigurationFailure(
          key: "timing", reason: "must be fast, standard or relaxed, not `\(text)`")
      }
      self.timing = timing
    }
    lendsOnlyAttached = try values.flag("lendOnlyAttached") ?? false
    plaintextOffLoopback = try values.flag("plaintextOffLoopback") ?? false
  }

  private static func address(_ text: String, _ key: String) throws -> SocketAddress {
    guard let address = SocketAddress(text: text), address.port != nil else {
      throw ConfigurationFailure(key: key, reason: "must be an address, IP:PORT, not `\(text)`")
    }
    return address
  }

  private static func role(_ text: String) throws -> Role {
    switch text {
    case "voter": .voter
    case "standby": .standby
    case "witness": .witness
    default:
      throw ConfigurationFailure(
        key: "role",
        reason: "must be voter, standby or witness, not `\(text)`")
    }
  }
}
