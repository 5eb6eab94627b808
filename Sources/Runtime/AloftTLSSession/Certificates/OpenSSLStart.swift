import COpenSSL

/// Initialises OpenSSL, once for all its users here.
///
/// It stays initialised until the process has ended. By default `exit` cleans it up while the
/// loops' threads still encrypt, and that can only be changed by the first call
/// (OPENSSL_init_crypto(3)).
package enum OpenSSLStart {
  /// Evaluated before any other call of OpenSSL.
  package static let once: Void = {
    _ = OPENSSL_init_crypto(UInt64(OPENSSL_INIT_NO_ATEXIT), nil)
  }()
}

/// The error of OpenSSL's last call on this thread.
package enum OpenSSLProblem {
  package static func last() -> String {
    let code = ERR_peek_last_error()
    guard code != 0 else { return "the connection was closed" }
    guard let reason = unsafe ERR_reason_error_string(code) else { return "error \(code)" }
    let text = unsafe String(cString: reason)
    // An alert of the other side, such as "tlsv1 alert unknown ca".
    guard let alert = text.firstRange(of: " alert ") else { return text }
    return "the other side refused the connection: \(text[alert.upperBound...])"
  }
}
