public import AloftSession

/// The contents of a session, as a node or a client has read them.
public struct SessionContents: Sendable, Hashable {
  /// The state, as last written.
  public var state: [UInt8]
  /// Changes with each write.
  public var version: UInt64
  /// The phase of its life.
  public var phase: SessionPhase
  /// The first event in the outbox that isn't acknowledged.
  public var firstEvent: UInt64
  /// The number of the next event.
  public var nextEvent: UInt64

  @usableFromInline
  package init(_ view: SessionView) {
    (state, version, phase) = (unsafe Array(view.bytes), view.version, view.phase)
    (firstEvent, nextEvent) = (view.firstEvent, view.nextEvent)
  }

  /// The fields that `patch` has written, by name.
  /// - Throws: ``SessionFailure`` with `invalid` if the state is something else.
  public func fields() throws -> [String: [UInt8]] { try SessionField.decode(state) }
}

/// An event of a session's outbox.
public struct SessionEvent: Sendable, Hashable {
  /// The number of the previous event plus one.
  public let number: UInt64
  /// The published bytes.
  public let bytes: [UInt8]

  package init(number: UInt64, bytes: [UInt8]) { (self.number, self.bytes) = (number, bytes) }
}

extension SessionField {
  /// The fields of a state, by name.
  package static func decode(_ state: [UInt8]) throws -> [String: [UInt8]] {
    var fields: [String: [UInt8]] = [:]
    let isList: Bool = unsafe state.withUnsafeBytes { bytes in
      unsafe visit(bytes) { name, value in
        unsafe fields[String(decoding: name, as: UTF8.self)] = Array(value)
        return true
      }
    }
    guard isList else { throw SessionFailure(.invalid, "the state is not a list of fields") }
    return fields
  }
}
