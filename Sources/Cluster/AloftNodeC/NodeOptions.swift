import AloftC
package import AloftCluster
package import AloftEngine
import AloftLog
import AloftMembership
package import CAloft

/// A node's options, read and checked.
package struct NodeOptionsGiven {
  package var cluster: NodeOptions
  var loop: UInt32
  /// Milliseconds.
  package var joinLimit: UInt64

  private static let seedsMax = 1_024

  package init(_ source: UnsafePointer<aloft_node_options>?) throws(AloftError) {
    guard let source = unsafe source else { throw .null("options") }
    let given = unsafe try read(source, or: aloft_node_options())
    let directory = unsafe try text(given.data_directory, "data_directory")
    let name: String? = unsafe try text(given.name, "name")
    if let store: String = unsafe try text(given.store, "store") {
      cluster = NodeOptions(keys: unsafe try readKeys(given.keys, given.keys_count), store: store)
      (cluster.name, cluster.data) = (name ?? cluster.name, directory ?? "")
    } else if let name, let directory {
      cluster = NodeOptions(
        name: name, keys: unsafe try readKeys(given.keys, given.keys_count), data: directory)
    } else {
      throw AloftError(ALOFT_EINVAL, "a node needs a name and a data_directory, or a store")
    }
    cluster.isStoreReplicated = unsafe given.store_replicated != 0
    cluster.storePasswordFile = unsafe try text(given.store_password_file, "store_password_file")
    cluster.storeAllowsPlaintext = unsafe try given.store_plaintext.choice(
      "store_plaintext",
      [
        ALOFT_STORE_PLAINTEXT_DEFAULT: nil, ALOFT_STORE_PLAINTEXT_YES: true,
        ALOFT_STORE_PLAINTEXT_NO: false,
      ])
    if let listen = unsafe try address(given.listen) { cluster.listen = listen }
    loop = unsafe given.loop
    joinLimit = unsafe given.join_timeout_ms == 0 ? 30_000 : UInt64(given.join_timeout_ms)
    cluster.advertise = unsafe try address(given.advertise)
    cluster.sessionListen = unsafe try address(given.session_listen)
    cluster.seeds = unsafe try Self.seeds(given.seeds, given.seeds_count)
    if let cluster = unsafe try text(given.cluster, "cluster") { self.cluster.cluster = cluster }
    cluster.zone = unsafe try text(given.zone, "zone") ?? ""
    do throws(NodeError) {
      try cluster.checkTexts()
    } catch {
      throw AloftError(ALOFT_EINVAL, error.description)
    }
    if let certificate = unsafe given.certificate {
      cluster.tls = unsafe try readCertificate(certificate)
    }
    try unsafe readNumbers(given)
    let (expected, forgetAfter) = unsafe (given.expected_nodes, given.forget_after_ms)
    if expected != 0 { cluster.expectedNodes = Int(expected) }
    if forgetAfter != 0 { cluster.forgetAfter = .milliseconds(forgetAfter) }
    let formatMax: UInt32 = unsafe given.format_version_max
    if formatMax != 0 { cluster.formatVersionMax = Int(formatMax) }
    let waitMax: UInt64 = unsafe given.write_wait_max_ms
    if waitMax != 0 { cluster.writeWaitMax = .milliseconds(waitMax) }
    do throws(NodeError) {
      try cluster.checkMembership()
      try cluster.checkWriteWaitMax()
      _ = try cluster.storeLocation()
    } catch {
      throw AloftError(ALOFT_EINVAL, error.description)
    }
  }

  private mutating func readNumbers(_ given: aloft_node_options) throws(AloftError) {
    let (role, timing, flags) = unsafe (given.role, given.timing, given.flags)
    let known = UInt32(
      ALOFT_PLAINTEXT_OFF_LOOPBACK | ALOFT_FOUND | ALOFT_JOIN_ONLY | ALOFT_LEND_ONLY_ATTACHED)
    guard flags & ~known == 0 else {
      throw AloftError(
        ALOFT_EINVAL,
        "flags has an unknown bit, \(flags): use ALOFT_PLAINTEXT_OFF_LOOPBACK, ALOFT_FOUND, "
          + "ALOFT_JOIN_ONLY, ALOFT_LEND_ONLY_ATTACHED"
      )
    }
    cluster.plaintextOffLoopback = flags & UInt32(ALOFT_PLAINTEXT_OFF_LOOPBACK) != 0
    cluster.lendsOnlyAttached = flags & UInt32(ALOFT_LEND_ONLY_ATTACHED) != 0
    switch (flags & UInt32(ALOFT_FOUND) != 0, flags & UInt32(ALOFT_JOIN_ONLY) != 0) {
    case (false, false): cluster.founding = .withoutSeeds
    case (true, false): cluster.founding = .asked
    case (false, true): cluster.founding = .never
    case (true, true):
      throw AloftError(ALOFT_EINVAL, "flags has both ALOFT_FOUND and ALOFT_JOIN_ONLY: use one")
    }
    cluster.role = try role.choice(
      "role",
      [ALOFT_ROLE_VOTER: .voter, ALOFT_ROLE_STANDBY: .standby, ALOFT_ROLE_WITNESS: .witness])
    cluster.timing = try timing.choice(
      "timing",
      [
        ALOFT_TIMING_STANDARD: .standard, ALOFT_TIMING_FAST: .fast, ALOFT_TIMING_RELAXED: .relaxed,
      ])
    cluster.logEngine = unsafe try given.log_engine.choice(
      "log_engine", [ALOFT_LOG_LIBRAFT: .aloft, ALOFT_LOG_ALOFT: .aloft])
    if unsafe given.weight != 0 { cluster.weight = unsafe try readWeight(given.weight) }
    if unsafe given.queue_max != 0 { cluster.queueMax = unsafe given.queue_max }
    let memory: UInt32 = unsafe given.session_memory_mib
    if memory != 0 { cluster.sessionMemoryMax = Int(memory) << 20 }
    let reserve = unsafe given.disk_reserve_bytes
    if reserve != 0 { cluster.diskReserve = reserve }
    let (clients, requests) = unsafe (given.principal_clients_max, given.principal_requests_max)
    if clients != 0 { cluster.principalLimits.clients = Int(clients) }
    if requests != 0 { cluster.principalLimits.requests = Int(requests) }
    let bytes = unsafe given.principal_request_bytes_max
    if bytes != 0 { cluster.principalLimits.requestBytes = Int(clamping: bytes) }
  }

  private static func seeds(
    _ list: UnsafePointer<UnsafePointer<CChar>?>?, _ count: UInt32
  ) throws(AloftError) -> [SocketAddress] {
    if count == 0 { return [] }
    guard count <= seedsMax, let list = unsafe list else {
      throw AloftError(
        ALOFT_EINVAL,
        "seeds_count must be at most \(seedsMax), with seeds set, not \(count)")
    }
    var seeds: [SocketAddress] = []
    for place in 0..<Int(count) {
      guard let seed = unsafe try address(list[place]) else { throw .null("a seed") }
      seeds.append(seed)
    }
    return seeds
  }
}

func readWeight(_ weight: UInt32) throws(AloftError) -> UInt16 {
  guard let weight = UInt16(exactly: weight) else {
    throw AloftError(ALOFT_EINVAL, "weight must be at most 65535, not \(weight)")
  }
  return weight
}

private func address(_ pointer: UnsafePointer<CChar>?) throws(AloftError) -> SocketAddress? {
  guard let pointer = unsafe pointer else { return nil }
  return unsafe try parseAddress(pointer)
}

/// As many as there are; whether that is too few, and each long enough, is for the links to say.
func readKeys(
  _ keys: UnsafePointer<aloft_node_key>?, _ count: UInt32
) throws(AloftError) -> [[UInt8]] {
  guard (1...8).contains(count), let keys = unsafe keys else {
    throw AloftError(ALOFT_EINVAL, "keys_count must be between 1 and 8, not \(count)")
  }
  var read: [[UInt8]] = []
  for place in 0..<Int(count) {
    let key = unsafe keys[place]
    guard let bytes = unsafe key.bytes, unsafe (16...1_024).contains(key.length) else {
      throw AloftError(ALOFT_EINVAL, "a key must have 16 to 1024 bytes, not \(unsafe key.length)")
    }
    read.append(
      unsafe Array(UnsafeRawBufferPointer(start: bytes, count: key.length)))
  }
  return read
}

func readCertificate(
  _ source: UnsafePointer<aloft_node_certificate>
) throws(AloftError) -> NodeOptions.TLS {
  guard let certificate = unsafe try text(source.pointee.certificate, "certificate"),
    let key = unsafe try text(source.pointee.private_key, "private_key"),
    let authorities = unsafe try text(source.pointee.authorities, "authorities")
  else {
    throw AloftError(ALOFT_EINVAL, "a certificate needs its private_key and authorities, too")
  }
  return NodeOptions.TLS(
    certificate: Array(certificate.utf8), privateKey: Array(key.utf8),
    authorities: Array(authorities.utf8))
}
