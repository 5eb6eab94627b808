internal import AloftEngine
internal import COpenSSL

/// OpenSSL's socket: a BIO that reads what the loop has just received, where it lies, and writes to
/// a `SecureOutput`. An idle connection so has no buffer of its own.
@safe
struct TLSPort {
  var input: UnsafeRawPointer?
  var left = 0
  let output: Unmanaged<SecureOutput>

  /// A BIO for the port at an address, which has to outlive it; nil without memory.
  static func makeBIO(_ port: UnsafeMutablePointer<TLSPort>) -> OpaquePointer? {
    guard let method = unsafe method, let bio = unsafe BIO_new(method) else { return nil }
    unsafe BIO_set_data(bio, port)
    unsafe BIO_set_init(bio, 1)
    return unsafe bio
  }

  private static func of(_ bio: OpaquePointer?) -> UnsafeMutablePointer<TLSPort> {
    unsafe BIO_get_data(bio)!.assumingMemoryBound(to: TLSPort.self)
  }

  /// Made once, and never changed then.
  nonisolated(unsafe) private static let method: OpaquePointer? = {
    let kind = BIO_get_new_index() | BIO_TYPE_SOURCE_SINK
    guard let method = unsafe BIO_meth_new(kind, "aloft") else { return nil }
    unsafe BIO_meth_set_read(method) { bio, into, count in
      let port = unsafe TLSPort.of(bio)
      unsafe BIO_clear_flags(bio, BIO_FLAGS_READ | BIO_FLAGS_WRITE | BIO_FLAGS_SHOULD_RETRY)
      let part = unsafe min(Int(count), port.pointee.left)
      guard part > 0, let into = unsafe into, let input = unsafe port.pointee.input else {
        unsafe BIO_set_flags(bio, BIO_FLAGS_READ | BIO_FLAGS_SHOULD_RETRY)
        return -1
      }
      unsafe UnsafeMutableRawPointer(into).copyMemory(from: input, byteCount: part)
      unsafe port.pointee.input = input + part
      unsafe port.pointee.left -= part
      return Int32(part)
    }
    unsafe BIO_meth_set_write(method) { bio, from, count in
      unsafe TLSPort.of(bio).pointee.output._withUnsafeGuaranteedRef {
        unsafe $0.append(UnsafeRawBufferPointer(start: from, count: Int(count)))
      }
      return count
    }
    unsafe BIO_meth_set_ctrl(method) { _, command, _, _ in command == BIO_CTRL_FLUSH ? 1 : 0 }
    return unsafe method
  }()
}
