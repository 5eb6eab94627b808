/// A key, a token or a password that printing, `dump` and mirrors don't show.
@propertyWrapper
package struct Secret<Value: Sendable>: Sendable, CustomStringConvertible, CustomReflectable {
  package var wrappedValue: Value

  package init(wrappedValue: Value) { self.wrappedValue = wrappedValue }

  package var description: String { "<hidden>" }
  package var customMirror: Mirror { Mirror(self, children: []) }
}

extension Secret: Equatable where Value: Equatable {}
extension Secret: Hashable where Value: Hashable {}
