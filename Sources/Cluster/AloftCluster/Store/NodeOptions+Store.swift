package import AloftLog
package import AloftPostgres
import AloftSystem

extension NodeOptions {
  /// Options of a node that keeps its cluster in PostgreSQL, and has no data directory or seeds.
  ///
  /// ```swift
  /// let node = try await runtime.join(NodeOptions(keys: [key], store: "postgresql:///aloft"))
  /// ```
  /// Its ``name`` is that of the host with a random suffix.
  public init(keys: [[UInt8]], store: String) {
    var host: [UInt8] = Array(repeating: 0, count: 256)
    _ = unsafe gethostname(&host, host.count - 1)
    let word: ArraySlice<UInt8> = host.prefix { $0 > 0x20 && $0 < 0x7F && $0 != 0x2E }.prefix(54)
    let suffix: String = String(UInt32.random(in: 1 << 28...UInt32.max), radix: 16)
    let prefix: String = word.isEmpty ? "node" : String(decoding: word, as: UTF8.self)
    self.init(name: "\(prefix)-\(suffix)", keys: keys, data: "")
    self.store = store
  }

  /// Checks the connection string, which may read files, and returns what gives it to a node.
  package func storeReplacement() throws(NodeError) -> @Sendable (ClusterNode) -> Void {
    guard let database: ConnectionString = try storeLocation()?.database else { return { _ in } }
    return { $0.storeLanes?.location?.source.replace(with: database) }
  }

  /// The checked store; nil without one.
  package func storeLocation() throws(NodeError) -> StoreLocation? {
    guard let store else {
      if isStoreReplicated { throw NodeError("store-replicated needs a store: name one") }
      if storePasswordFile != nil || storeAllowsPlaintext != nil {
        throw NodeError("store-password-file and store-plaintext need a store: name one")
      }
      return nil
    }
    let foreign: [(option: String, isGiven: Bool)] = [
      ("data directory", !data.isEmpty), ("seeds", !seeds.isEmpty),
      ("number of expected nodes", expectedNodes != nil),
      ("option to found or to join only", founding != .withoutSeeds),
    ]
    if let option: String = foreign.first(where: \.isGiven)?.option {
      throw NodeError(
        "a node with a store has no \(option): remove one of the two. A cluster moves from data "
          + "directories to a store by `aloft-node backup` and `restore`")
    }
    do {
      var location = try StoreLocation(
        store, schema: cluster, allowsPlaintext: storeAllowsPlaintext ?? plaintextOffLoopback,
        passwordFile: storePasswordFile)
      location.isReplicated = isStoreReplicated
      return location
    } catch {
      throw NodeError(error.description)
    }
  }
}
