package import AloftEngine
import CAloft

// Texts of the application's.

/// One that may be NULL.
package func text(
  _ pointer: UnsafePointer<CChar>?, _ name: StaticString
) throws(AloftError) -> String? {
  guard let pointer = unsafe pointer else { return nil }
  guard let text = unsafe String(validatingCString: pointer) else {
    throw AloftError(ALOFT_EINVAL, "\(name) isn't valid UTF-8")
  }
  return text
}

/// The same for a text that must be there.
package func givenText(
  _ pointer: UnsafePointer<CChar>?, _ name: StaticString
) throws(AloftError) -> String {
  guard let text = unsafe try text(pointer, name) else { throw .null(name) }
  return text
}

/// An array of them, of which none may be NULL.
package func readTexts(
  _ list: UnsafePointer<UnsafePointer<CChar>?>?, _ count: UInt32, _ name: StaticString
) throws(AloftError) -> [String] {
  if count == 0 { return [] }
  guard count <= 1_024 else {
    throw AloftError(ALOFT_EINVAL, "\(name)_count must be at most 1024, not \(count)")
  }
  guard let list = unsafe list else { throw .null(name) }
  var all: [String] = []
  for place in 0..<Int(count) { all.append(unsafe try givenText(list[place], name)) }
  return all
}
