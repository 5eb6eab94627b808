import AloftC
import AloftClientCore
package import AloftEngine
import AloftLinks
import AloftLog
import CAloft

extension NodeError: ErrorOfC {
  package var asAloftError: AloftError { AloftError(ALOFT_ENODE, description) }
}

extension LinkError: ErrorOfC {
  package var asAloftError: AloftError { AloftError(ALOFT_EINVAL, description) }
}

extension ClientError: ErrorOfC {
  package var asAloftError: AloftError { AloftError(ALOFT_EINVAL, description) }
}

/// Runs a check of arguments, whose failure becomes `ALOFT_EINVAL`.
func validating<Value>(_ body: () throws -> Value) throws(AloftError) -> Value {
  do { return try body() } catch { throw AloftError(ALOFT_EINVAL, "\(error)") }
}
