/// Why a node can't begin: a sentence that says what to do.
package struct NodeError: Error, Hashable, Sendable, CustomStringConvertible {
  package let description: String
  package init(_ description: String) { self.description = description }
}
