import AloftHTTPCodec

/// The method and the path of a request, which identify it in the report of an uncaught error.
/// The query is left out, because it often carries secrets.
struct RequestName: Sendable {
  let text: String

  init(_ head: HTTPRequestHead) { text = "\(head.method.name) \(head.path)" }
}
