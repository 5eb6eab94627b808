import AloftSystem
import CAloft

/// The text of a thread's last failure, in memory of the thread's own.
enum LastError {
  private static let bytes = 512
  private static let key: pthread_key_t = {
    var key = pthread_key_t()
    let status = unsafe pthread_key_create(&key) { unsafe free($0) }
    precondition(status == 0, "no thread-specific key left")
    return key
  }()

  /// Nil before the thread's first failure, or without memory.
  static var text: UnsafeMutablePointer<CChar>? {
    unsafe pthread_getspecific(key)?.assumingMemoryBound(to: CChar.self)
  }

  static func set(_ message: String) {
    if unsafe text == nil { unsafe pthread_setspecific(key, calloc(1, bytes)) }
    guard let text = unsafe text else { return }
    // The last byte stays 0.
    _ = unsafe message.withCString { unsafe strncpy(text, $0, bytes - 1) }
  }
}

private let noMessage: StaticString = ""

@c @implementation
public func aloft_last_error_message() -> UnsafePointer<CChar>! {
  if let text = unsafe LastError.text { return unsafe UnsafePointer(text) }
  return unsafe UnsafeRawPointer(noMessage.utf8Start).assumingMemoryBound(to: CChar.self)
}
