internal import AloftSystem

/// Ids of sessions and tasks: who knows one may use what it stands for.
package enum UnguessableID {
  /// 128 bits of the system's generator, which is made for secrets, as 32 digits.
  package static func make() -> String { UInt128.random(in: 0 ... .max).hexadecimal }
}
