import Aloft
import AloftClientCore
package import AloftCluster
import AloftEngine
package import AloftHTTP
package import AloftHTTPCodec
package import AloftSession

/// The response to an `EventSource` that reads topics, for the Swift and the C API.
package final class TopicResponse: HTTPDeferredResponse {
  package typealias Source = (route: TopicRoute, spec: TopicSpec)
  package typealias Login = (route: TopicRoute, find: SessionEndWatch.Finder)

  /// Each event's ID has the cursors of all.
  package static let topicsMax: Int = 16

  let sources: [Source]
  let start: TopicStart
  let login: Login?
  /// What the client resumes from; nil if it is new.
  let cursors: [TopicCursor]?
  /// Whether a page has given them, which may know of fewer topics than its stream has.
  let isFromPage: Bool

  /// - Throws: `SessionFailure` for a list of topics that isn't possible.
  package init(
    _ sources: [Source], lastEventID: String?, query: String?, start: TopicStart, login: Login?
  ) throws {
    try Self.check(count: sources.count)
    var names: Set<[UInt8]> = []
    self.sources = sources.filter { names.insert(Array($0.spec.name.utf8)).inserted }
    self.start = start
    self.login = login
    let after: Substring? = query?.split(separator: "&").first { $0.hasPrefix("after=") }
    let given: [Substring?] = [lastEventID?[...], after?.dropFirst("after=".count)]
    isFromPage = lastEventID?.isEmpty ?? true
    cursors = given.compactMap { $0 }.first { !$0.isEmpty }?
      .split(separator: ".", maxSplits: Self.topicsMax).compactMap { TopicCursor(String($0)) }
  }

  package static func check(count: Int) throws {
    if 1...topicsMax ~= count { return }
    throw SessionFailure(
      .invalid, "a stream must have between 1 and \(topicsMax) topics, not \(count)")
  }

  package func respond(to exchange: HTTPExchange, _ fields: HTTPFields) -> Bool {
    let stream = TopicStream(self, fields, to: exchange)
    guard exchange.handOver(to: stream) else { return false }
    stream.open(on: exchange.eventLoop.engineLoop)
    return true
  }

  package func write(to write: ([UInt8]) async throws -> Void) async throws {
    let loop: AloftEngine.EventLoop = sources[0].route.relay.loops.program
    let (parts, sink) = AsyncThrowingStream.makeStream(of: [UInt8].self)
    let relay = RelayedOutput(sink, on: loop)
    let stream = TopicStream(self, [:], to: relay)
    relay.execute { stream.open(on: loop) }
    defer { relay.execute { stream.draining() } }
    for try await part in parts {
      try await write(part)
      relay.execute {
        relay.isFull = false
        stream.writable()
      }
    }
  }
}
