package import AloftEngine
import CAloft

/// Addresses as text: `127.0.0.1:80`, `[::1]:80`, `unix:/path`, `unix:@abstract`.
package func parseAddress(
  _ pointer: UnsafePointer<CChar>?, _ name: StaticString = "address"
) throws(AloftError) -> SocketAddress {
  guard let pointer = unsafe pointer else { throw .null(name) }
  guard let text = unsafe String(validatingCString: pointer) else {
    throw AloftError(ALOFT_EINVAL, "the address isn't valid UTF-8")
  }
  guard let address = SocketAddress(text: text) else {
    throw AloftError(
      ALOFT_EINVAL,
      "address \"\(text.prefix(200))\": expected 127.0.0.1:80, [::1]:80 or unix:/path")
  }
  return address
}

/// Copies text with its NUL into a caller's memory.
package func copy(
  _ text: String, to target: UnsafeMutablePointer<CChar>?, _ size: Int
) throws(AloftError) {
  guard let target = unsafe target else { throw .null("text") }
  var text = text
  let count = text.utf8.count
  guard size > count else {
    throw AloftError(
      ALOFT_EMSGSIZE, "\"\(text)\" needs \(count + 1) bytes, but the buffer has \(size)")
  }
  text.withUTF8 { bytes in
    if let start = bytes.baseAddress {
      unsafe UnsafeMutableRawPointer(target).copyMemory(from: start, byteCount: count)
    }
  }
  unsafe target[count] = 0
}
