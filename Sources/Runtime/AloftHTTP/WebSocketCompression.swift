package import AloftHTTPCodec

/// Compresses the messages of WebSockets. Programs get it from the module AloftDeflate, as
/// `.deflate()`, and set it as `WebSocketOptions.compression`.
public struct WebSocketCompression: Sendable {
  /// What has come of an offer.
  package struct Agreement: Sendable {
    /// What the client is told.
    package let answer: String
    /// Makes what compresses on the event loop with that number.
    package let make: @Sendable (_ loop: Int) -> (any MessageCompressor)?

    package init(
      answer: String, make: @escaping @Sendable (_ loop: Int) -> (any MessageCompressor)?
    ) {
      self.answer = answer
      self.make = make
    }
  }

  /// Nil for an offer that isn't taken.
  private let agree: @Sendable (_ offer: Substring) -> Agreement?

  package init(_ agree: @escaping @Sendable (_ offer: Substring) -> Agreement?) {
    self.agree = agree
  }

  /// The first of a client's offers that is taken. The client puts the one first that it likes
  /// best.
  package func agreement(with request: HTTPRequestHead?) -> Agreement? {
    let offers = request?.fields["sec-websocket-extensions"] ?? ""
    for offer in offers.split(separator: ",") {
      if let agreement = agree(offer) { return agreement }
    }
    return nil
  }
}
