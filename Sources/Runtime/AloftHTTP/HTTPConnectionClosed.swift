/// The connection ended before what was asked for was done: the client has gone, took too long, or
/// the runtime is shut down.
public struct HTTPConnectionClosed: Error, Hashable, Sendable, CustomStringConvertible {
  public var description: String { "the HTTP connection has ended" }
}
