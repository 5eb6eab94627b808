import Aloft
import AloftHTTPCodec

/// A limit that the server enforces on its clients. The raw value is the name of the option.
enum HTTPLimit: String {
  case headBytesMax, fieldsMax, bodyBytesMax, headTimeout, bodyTimeout, idleTimeout, timersMax
  case collect = "collect(upTo:)"
  case messageBytesMax, pingInterval, closeTimeout, origins

  /// The limit for which the parser has thrown `error`. Nil if the request is malformed instead.
  init?(parserError error: HTTPError, _ limits: HTTPRequestParser.Limits) {
    switch error.status {
    case .contentTooLarge: self = .bodyBytesMax
    case .targetTooLong: self = .headBytesMax
    case .headerTooLarge: self = error == .tooManyFields(limits.fields) ? .fieldsMax : .headBytesMax
    default: return nil
    }
  }

  /// Logs that the limit was enforced. `effect` must not quote a client.
  func report(on loop: EventLoop, _ effect: @autoclosure () -> String) {
    loop.limits.report(rawValue, effect())
  }

  /// Logs that a request was rejected with `error`, whose reason must not quote a client.
  func report(on loop: EventLoop, rejecting error: HTTPError) {
    report(on: loop, "an HTTP request was rejected with \(error.status.code): \(error.reason)")
  }
}
