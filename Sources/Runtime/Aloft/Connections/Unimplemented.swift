/// The result of a handler's default `writable`, by which Aloft knows that the handler has none of
/// its own. A program's `writable` returns nothing.
public struct Unimplemented: Sendable {
  package init() {}
}

/// A handler of Aloft's own that passes calls on to the program's, and so answers for that.
package protocol ForwardingHandler {
  /// Whether the program hears of `writable`.
  var hasWritable: Bool { get }
  /// Whether an orderly end at this moment would pass nothing unfinished off as complete.
  var isOutputComplete: Bool { get }
  /// The connection has failed, so no output arrives any more. `closed` follows only after the
  /// input that had arrived before has been read.
  func broke()
}

extension ForwardingHandler {
  package var isOutputComplete: Bool { false }
  package func broke() {}
}
