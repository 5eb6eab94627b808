import AloftAtomics
import AloftSystem

/// Limits and time-outs for the connections of a listener, or for one that is opened.
public struct ConnectionOptions: Sendable {
  /// How received bytes are divided into messages.
  public enum Framing: Hashable, Sendable {
    /// Messages are the bytes as they arrive.
    case none
    /// A message is four bytes of length, big-endian, and as many bytes. A peer that announces more
    /// than `max` is reset before memory is allocated for it.
    case lengthPrefixed(max: Int)
  }

  /// How received bytes are divided into messages.
  public var framing = Framing.none
  /// The maximum length of a line, if messages are lines of text; nil if they aren't. A line ends
  /// with LF or CR LF, which doesn't count and isn't passed on. A peer that sends a longer line is
  /// reset. Only for connections without `framing`.
  public var lineBytesMax: Int?
  /// Whether the bytes after the last line end count as a line when the peer finishes sending, with
  /// `lineBytesMax` and for a task's `lines`. By default they are the error `EBADMSG`, because a
  /// peer that dies within a line looks the same.
  public var allowsUnterminatedLine: Bool = false
  /// Divides the input into the frames of the program's own protocol. Only for connections without
  /// `framing` and `lineBytesMax`.
  public var framer: (any Framer.Type)?
  /// Whether the peer's address can still be read while the handler is told of the end. That costs
  /// a system call at each end, and no memory before it.
  public var keepsPeerAddress: Bool = false
  /// For the tasks of `listen`: whether a shutdown keeps a connection open while another task, an
  /// actor or a thread is able to write to it. That lasts for up to half of the shutdown's timeout,
  /// and the connection is then reset. Set it to false if none of those owes the peer an answer, as
  /// in a chat. The shutdown still waits for the connection's own task, for workers and for holds.
  public var awaitsOtherWriters: Bool = true
  /// Queued output above which the connection's own reads pause, and frames that were read already
  /// wait, in bytes. With nil it is 64 KiB, or `writeQueueMax` if that is less, and a connection
  /// that `connect` has opened is read all the same: two peers that both pause would wait for each
  /// other until the stall time-out.
  public var writeHighWater: Int?
  /// Queued output, in bytes, at which reads resume and `writable` is called.
  public var writeLowWater = 16 << 10
  /// Maximum queued output, in bytes. A write beyond it returns `wouldBlock` if the handler has
  /// `writable`, and otherwise resets the connection. A single larger message is accepted while the
  /// queue is empty.
  public var writeQueueMax = 1 << 20
  /// Whether a connection whose queue is full misses a write, a broadcast or a send by name,
  /// instead of being reset. For streams in which the next message makes up for a lost one.
  public var skipsWhenFull: Bool = false
  /// The connection is reset if no byte passes in either direction for this long. Nil for never.
  /// It isn't idle while only a mailbox's back-pressure or a shutdown keeps it from being read,
  /// nor while its input waits because reading is paused, nor while its peer takes earlier output.
  public var idleTimeout: Duration?
  /// How long an attempt to connect may take. Nil for as long as the system tries.
  public var connectTimeout: Duration? = .seconds(10)
  /// A peer that takes none of its queued output for this long is reset; a slow one is not. Nil for
  /// never.
  public var writeStallTimeout: Duration? = .seconds(30)

  /// The system probes a TCP peer that has been silent for this long, three times at this interval,
  /// and ends the connection with `ETIMEDOUT` if no answer comes. 1 to 32,767 seconds, rounded up.
  /// Nil for no probes. There are none while output is unacknowledged: then `writeStallTimeout`
  /// applies, or the system's limit for retransmissions, which is about 15 minutes.
  public var tcpKeepAlive: Duration? = .seconds(60)

  /// Encrypts the connections: `.tls(...)` of the module AloftTLS. Handlers, framing and limits
  /// stay the same, and see plain bytes. Nil for plain connections.
  public var security: ConnectionSecurity?

  /// For a listener: the peers that must begin each connection with a PROXY protocol header,
  /// version 1 or 2, before any TLS. The header's addresses become those of the connection. Other
  /// peers are served directly. An entry is an IP address, a network such as `10.0.0.0/8`, or
  /// `unix` for every peer of a Unix-domain socket.
  public var trustedProxies: [String] = []

  public init() {}

  /// What `writeHighWater` amounts to, in bytes.
  package var highWaterBytes: Int { writeHighWater ?? min(64 << 10, writeQueueMax) }

  /// The same in the engine's form.
  /// - Throws: `invalidOption`.
  package func validated() throws(AloftError) -> ConnectionSettings {
    var settings = ConnectionSettings()
    if case .lengthPrefixed(let max) = framing {
      try AloftError.check(max, 0...Int(UInt32.max), "the framing's max")
      settings.framing = .lengthPrefixed(max: UInt32(max))
    }
    if let lineBytesMax {
      try AloftError.check(lineBytesMax, 1...1 << 30, "lineBytesMax")
      guard case .none = framing else {
        throw AloftError(
          .invalidOption, "lineBytesMax and framing are both set: messages can have one form only")
      }
      settings.framing = .lines(max: UInt32(lineBytesMax))
    }
    if let framer {
      try settings.useCustomFraming(max: framer.frameBytesMax, named: "framer")
      settings.framer = try Framers.register(framer)
    }
    if allowsUnterminatedLine { settings.atEnd.insert(.allowsUnterminatedLine) }
    if keepsPeerAddress { settings.atEnd.insert(.keepsPeerAddress) }
    if !awaitsOtherWriters { settings.atEnd.insert(.ignoresOtherWriters) }
    guard 0 <= writeLowWater, writeLowWater <= highWaterBytes, highWaterBytes <= writeQueueMax,
      writeQueueMax <= 1 << 30
    else {
      throw AloftError(
        .invalidOption,
        """
        writeLowWater (\(writeLowWater)), writeHighWater (\(highWaterBytes)) and writeQueueMax \
        (\(writeQueueMax)) must not decrease in this order, and be between 0 and \(1 << 30)
        """)
    }
    settings.lowWater = UInt32(writeLowWater)
    settings.highWater = UInt32(highWaterBytes)
    settings.queuedMax = UInt32(writeQueueMax)
    settings.skipsWhenFull = skipsWhenFull
    settings.idleTimeout = try idleTimeout.milliseconds("idleTimeout")
    settings.connectTimeout = try connectTimeout.milliseconds("connectTimeout")
    settings.stallTimeout = try writeStallTimeout.milliseconds("writeStallTimeout")
    if let tcpKeepAlive {
      try AloftError.check(tcpKeepAlive, .seconds(1) ... .seconds(32_767), "tcpKeepAlive")
      settings.keepAliveSeconds = UInt16((tcpKeepAlive.milliseconds + 999) / 1_000)
    }
    settings.readsOnIfOutgoing = writeHighWater == nil
    if !trustedProxies.isEmpty {
      settings.trustedProxies = try TrustedProxies(trustedProxies).register()
    }
    return settings
  }
}

/// `ConnectionOptions` as the engine uses them: checked, and small. Sizes in bytes, times in
/// milliseconds; a time of 0 means none.
public struct ConnectionSettings: Sendable {
  /// `ConnectionOptions.Framing`.
  public enum Framing: Hashable, Sendable {
    /// Messages are the bytes as they arrive.
    case none
    /// A message is four bytes of length, big-endian, and as many bytes. A peer that announces more
    /// than `max` is reset before memory is allocated for it.
    case lengthPrefixed(max: UInt32)
    /// A message is what stands before LF or CR LF.
    case lines(max: UInt32)
    /// A message is as long as the handler's `frameLength` says.
    case custom(max: UInt32)
  }

  /// Options of `ConnectionOptions` that share a byte.
  package struct AtEnd: OptionSet, Sendable {
    package let rawValue: UInt8
    package static var keepsPeerAddress: AtEnd { AtEnd(rawValue: 1) }
    package static var allowsUnterminatedLine: AtEnd { AtEnd(rawValue: 2) }
    package static var ignoresOtherWriters: AtEnd { AtEnd(rawValue: 4) }

    package init(rawValue: UInt8) { self.rawValue = rawValue }
  }

  public var framing = Framing.none
  /// Frames that have arrived together are handed on together.
  public var takesFrames = false
  /// `ConnectionOptions.skipsWhenFull`.
  public var skipsWhenFull: Bool = false
  /// What to do at a connection's end.
  package var atEnd: AtEnd = []
  /// Above this much queued output the connection's own reads pause.
  public var highWater: UInt32 = 64 << 10
  /// At or below it they go on, and `writable` is called after a `wouldBlock`.
  public var lowWater: UInt32 = 16 << 10
  /// Most output that may be queued; more answers `wouldBlock`.
  public var queuedMax: UInt32 = 1 << 20
  public var idleTimeout: UInt32 = 0
  public var connectTimeout: UInt32 = 10_000
  public var stallTimeout: UInt32 = 30_000
  /// Seconds of `ConnectionOptions.tcpKeepAlive`; 0 for none.
  public var keepAliveSeconds: UInt16 = 0
  /// `highWater` doesn't pause a connection that `connect` has opened.
  package var readsOnIfOutgoing: Bool = false
  /// The number of its type among the `Framers`.
  var framer: UInt8 = 0
  /// The number of its `TrustedProxies`; 0 for none.
  package var trustedProxies: UInt32 = 0

  public init() {}

  /// - Parameter option: what the program has set to ask for it.
  package mutating func useCustomFraming(max: Int, named option: String) throws(AloftError) {
    try AloftError.check(max, 1...1 << 30, "frameBytesMax")
    guard framing == .none else {
      throw AloftError(
        .invalidOption, "\(option) is set beside another framing: messages can have one form only")
    }
    framing = .custom(max: UInt32(max))
  }
}

/// An option of a connection's socket, as setsockopt(2) takes it.
package struct SocketOption: Hashable {
  package var level: Int32
  package var name: Int32
  package var value: Int32

  package init(level: Int32, name: Int32, value: Int32) {
    self.level = level
    self.name = name
    self.value = value
  }
}
