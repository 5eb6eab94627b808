import AloftHTTPCodec
public import AloftHTTP
import Synchronization

/// How messages are compressed.
public struct DeflateOptions: Hashable, Sendable {
  /// From 1, the fastest, to 9, the smallest.
  public var level = 6
  /// A shorter message is sent as it is.
  public var bytesMin = 256
  /// Whether a message may refer to earlier ones of its socket. That makes short messages much
  /// smaller, and costs 300 KB for each socket. Without it, an event loop needs as much for all.
  public var keepsContext = false

  public init() {}
}

extension WebSocketCompression {
  /// Compression by permessage-deflate (RFC 7692), for clients that offer it, as browsers do.
  ///
  /// A message that has both a secret and something that an attacker can choose shouldn't be
  /// compressed: its length tells how much of the two is alike.
  public static func deflate(_ options: DeflateOptions = .init()) -> WebSocketCompression {
    guard 1...9 ~= options.level else {
      fatalError("DeflateOptions.level must be between 1 and 9, not \(options.level)")
    }
    return WebSocketCompression { offer in
      guard let offer = DeflateOffer(offer) else { return nil }
      var settings = DeflateStreams.Settings()
      settings.level = options.level
      settings.bytesMin = max(1, options.bytesMin)
      settings.windowBits = offer.windowBits
      settings.keepsSent = options.keepsContext && !offer.serverForgets
      settings.keepsReceived = options.keepsContext
      return Agreement(answer: offer.answer(keepsContext: options.keepsContext)) {
        [settings] loop in
        options.keepsContext ? DeflateStreams(settings) : SharedStreams.all.streams(settings, loop)
      }
    }
  }
}

/// What the sockets of one event loop share, because nothing of a message is left behind it.
private final class SharedStreams: Sendable {
  private struct Key: Hashable {
    let settings: DeflateStreams.Settings
    let loop: Int
  }

  /// They go with their last socket.
  private struct Entry {
    weak var streams: DeflateStreams?
  }

  /// For the process, because programs may make their options anew for each request.
  static let all = SharedStreams()
  private let entries = Mutex<[Key: Entry]>([:])

  func streams(_ settings: DeflateStreams.Settings, _ loop: Int) -> DeflateStreams? {
    entries.withLock { entries in
      let key = Key(settings: settings, loop: loop)
      let streams = entries[key]?.streams ?? DeflateStreams(settings)
      entries[key] = Entry(streams: streams)
      return streams
    }
  }
}
