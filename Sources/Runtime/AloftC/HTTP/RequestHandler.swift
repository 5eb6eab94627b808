import Aloft
import AloftEngine
import AloftHTTP
import AloftHTTPCodec
import CAloft

/// Tells C callbacks of requests.
@safe
final class RequestHandler: HTTPHandler, ForwardingHandler, @unchecked Sendable {
  // @unchecked: a loop's texts are touched on that loop alone; the rest is immutable.
  private let app: Callbacks<aloft_http_callbacks>
  /// One for each event loop that a process can have, made when it is first needed.
  private let texts: UnsafeMutablePointer<RequestTexts?>
  private static let loopsMax = ConnectionID.loopsMax

  init(
    _ source: UnsafePointer<aloft_http_callbacks>?, _ context: UnsafeMutableRawPointer?
  ) throws(AloftError) {
    app = unsafe try Callbacks(source, aloft_http_callbacks(), context)
    unsafe texts = .allocate(capacity: Self.loopsMax)
    unsafe texts.initialize(repeating: nil, count: Self.loopsMax)
    guard unsafe app.functions.on_request != nil else { throw .null("on_request") }
  }

  deinit {
    unsafe texts.deinitialize(count: Self.loopsMax)
    unsafe texts.deallocate()
  }

  var hasWritable: Bool { unsafe app.functions.on_writable != nil }

  /// Nil without `on_access`, so that nothing is gathered for it.
  var accessHook: (@Sendable (HTTPAccess) -> Void)? {
    guard unsafe app.functions.on_access != nil else { return nil }
    return { (access: HTTPAccess) in self.accessed(access) }
  }

  private func accessed(_ access: HTTPAccess) {
    unsafe access.withC { unsafe app.functions.on_access?($0, app.context) }
  }

  func received(_ request: HTTPRequestHead, _ exchange: HTTPExchange) {
    let loop = ConnectionID(rawValue: exchange.connection.rawValue).loop
    // The call may answer a request on another connection, whose next one is then told within it.
    let texts = unsafe self.texts[loop].take() ?? RequestTexts()
    unsafe texts.with(request) {
      unsafe app.functions.on_request?(exchange.handle, $0, app.context)
    }
    unsafe self.texts[loop] = texts
  }

  func receivedBody(_ exchange: HTTPExchange, _ bytes: RawSpan) {
    unsafe bytes.withUnsafeBytes { bytes in
      unsafe app.functions.on_body?(
        exchange.handle, bytes.baseAddress, bytes.count, app.context)
    }
  }

  func requestEnded(_ exchange: HTTPExchange) {
    unsafe app.functions.on_end?(exchange.handle, app.context)
  }

  func writable(_ exchange: HTTPExchange) {
    unsafe app.functions.on_writable?(exchange.handle, app.context)
  }

  func draining(_ exchange: HTTPExchange) {
    unsafe app.functions.on_drain?(exchange.handle, app.context)
  }

  func closed(_ exchange: HTTPExchange) {
    unsafe app.functions.on_close?(exchange.handle, app.context)
  }
}

extension HTTPExchange {
  fileprivate var handle: aloft_exchange {
    aloft_exchange(connection: aloft_connection(id: connection.rawValue), number: handleNumber)
  }
}

/// A request's texts in C's form, in memory that the next request uses again.
@safe
private final class RequestTexts {
  private var texts = HTTPHeadTexts()
  private var fields: [aloft_http_field] = unsafe []

  func with(_ head: HTTPRequestHead, _ body: (UnsafePointer<aloft_http_request>) -> Void) {
    texts.read(head)
    unsafe texts.bytes.withUnsafeBufferPointer { bytes in
      let start = unsafe UnsafeRawPointer(bytes.baseAddress!).assumingMemoryBound(to: CChar.self)
      unsafe fields.removeAll(keepingCapacity: true)
      for (name, value) in texts.fields {
        unsafe fields.append(aloft_http_field(name: start + name, value: start + value))
      }
      unsafe fields.withUnsafeBufferPointer { fields in
        var request = unsafe aloft_http_request(
          struct_size: MemoryLayout<aloft_http_request>.size, method: start,
          path: start + texts.path, query: texts.query.map { unsafe start + $0 },
          host: start + texts.host, fields: fields.baseAddress, fields_count: fields.count)
        unsafe body(&request)
      }
    }
  }
}

/// What a listener's connections begin with: the server gives each a handler of its own.
final class RequestAcceptor: AloftEngine.ConnectionHandler, @unchecked Sendable {
  // @unchecked: immutable.
  private let server: HTTPServer

  init(_ server: HTTPServer, settings: ConnectionSettings) {
    self.server = server
    super.init(settings: settings)
  }

  override func opened(_ id: ConnectionID) { server.opened(Connection(id)) }
}
