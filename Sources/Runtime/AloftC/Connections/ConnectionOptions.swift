package import AloftEngine
import CAloft

/// Reads a connection's options, where 0 means the default, and has them checked.
func readConnectionOptions(
  _ source: UnsafePointer<aloft_connection_options>?
) throws(AloftError) -> (
  settings: ConnectionSettings, backlog: Int32, security: ConnectionSecurity?
) {
  let given = unsafe try read(source, or: aloft_connection_options())
  let flags = unsafe given.flags
  guard flags == 0 else { throw .flags(flags) }
  var options = ConnectionOptions()
  let frameMax = unsafe Int(given.frame_bytes_max.or(1 << 20))
  switch unsafe Int(given.framing) {
  case ALOFT_FRAMING_NONE: break
  case ALOFT_FRAMING_LENGTH_PREFIXED: options.framing = .lengthPrefixed(max: frameMax)
  case ALOFT_FRAMING_LINES: options.lineBytesMax = frameMax
  case let other: throw AloftError(ALOFT_EINVAL, "framing must be 0, 1 or 2, not \(other)")
  }
  // A mark that isn't set gives way to those that are.
  let (high, low, most) = unsafe (
    Int(given.high_water_bytes), Int(given.low_water_bytes), Int(given.queued_bytes_max)
  )
  options.writeHighWater = high != 0 ? high : nil
  options.writeQueueMax = most != 0 ? most : max(options.writeQueueMax, high)
  options.writeLowWater = low != 0 ? low : min(options.writeLowWater, options.highWaterBytes)
  options.idleTimeout = unsafe given.idle_timeout_ms.limit(or: options.idleTimeout)
  options.connectTimeout = unsafe given.connect_timeout_ms.limit(or: options.connectTimeout)
  options.writeStallTimeout = unsafe given.stall_timeout_ms.limit(or: options.writeStallTimeout)
  let keepAlive = unsafe given.tcp_keep_alive_s
  if keepAlive != 0 { options.tcpKeepAlive = keepAlive == .max ? nil : .seconds(keepAlive) }
  let allows: UInt32 = unsafe given.allows_unterminated_line
  try AloftError.check(allows, 0...1, "allows_unterminated_line")
  options.allowsUnterminatedLine = allows == 1
  let skips: UInt32 = unsafe given.skips_when_full
  try AloftError.check(skips, 0...1, "skips_when_full")
  options.skipsWhenFull = skips == 1
  let keeps: UInt32 = unsafe given.keeps_peer_address
  try AloftError.check(keeps, 0...1, "keeps_peer_address")
  options.keepsPeerAddress = keeps == 1
  if let list = unsafe given.trusted_proxies {
    let text: String = unsafe String(cString: list)
    options.trustedProxies = text.split { $0 == "," || $0 == " " }.map { String($0) }
  }
  let security = unsafe given.tls == nil ? nil : try SecurityHandle.of(given.tls).security
  return (try options.validated(), Int32(clamping: unsafe given.backlog.or(4_096)), security)
}

/// Fields of option structs, in which 0 stands for the default.
extension UInt32 {
  func or(_ usual: UInt32) -> UInt32 { self == 0 ? usual : self }
  func or(_ usual: Int) -> Int { self == 0 ? usual : Int(self) }

  /// The value that one of the constants stands for, which count from 0.
  package func choice<Value>(
    _ name: StaticString, _ values: KeyValuePairs<Int, Value>
  ) throws(AloftError) -> Value {
    try AloftError.check(self, 0...UInt32(values.count - 1), name)
    return values[Int(self)].value
  }

  /// A time in milliseconds, of which `ALOFT_NEVER` is none.
  func limit(or usual: Duration? = nil) -> Duration? {
    self == 0 ? usual : self == .max ? nil : .milliseconds(self)
  }
}
