/// The kind of an operation in an entry. Stored on disks: a number never gets another meaning.
@usableFromInline
package enum SessionOperationKind: UInt8, Sendable {
  case create = 1
  case put, append, patch, setPhase, publish, acknowledge, close
  // Written by owners only.
  case expire, remove
  // From the fourth form on. Only owners write `markIdle`.
  case markIdle, setIdleTimeout, setLifetime, releaseOutcomes
  case publishAll = 20
  // From the fifth form on. Only owners write `upkeep`.
  case writeTopic, configureTopic, upkeep
  // From format version 7 on, which their writers wait for.
  case putWithKeys, appendWithKeys
}

/// The fields that follow an operation's head before its body, in this order.
enum OperationFlags {
  static let key: UInt8 = 1
  static let expected: UInt8 = 2
  /// The owner couldn't check the principal, so it is checked when the operation is applied.
  static let principal: UInt8 = 4
  static let sequence: UInt8 = 8
  /// No field: the key is a caller's own.
  static let callersKey: UInt8 = 16
  static let all: UInt8 = 31
}

/// The form of an operation in an entry: kind 1 byte, flags 1, place 2, total length 4, ID 16, the
/// fields of the flags, the body.
package enum OperationLayout {
  static let head = 24
  /// With all optional fields.
  static let headMax = head + 32 + WriteSequence.bytesMax
  package static let lengthOffset = 4
}

/// The first byte of the body that creates a session.
enum CreateShape {
  static let phase: UInt8 = 3
  static let durabilityShift: UInt8 = 2
  static let idle: UInt8 = 1 << 4
  static let deadline: UInt8 = 1 << 5
  static let limits: UInt8 = 1 << 6
  static let traits: UInt8 = 1 << 7
}
