import COpenSSL

/// The server's choice among the protocols that a client offers (ALPN, RFC 7301).
package enum ApplicationProtocol {
  /// For OpenSSL's callback of that purpose: the first of `wanted` that is offered, or a refusal.
  package static func choose(
    _ wanted: [[UInt8]], _ chosen: UnsafeMutablePointer<UnsafePointer<UInt8>?>?,
    _ chosenLength: UnsafeMutablePointer<UInt8>?, from offered: UnsafePointer<UInt8>?,
    _ offeredLength: UInt32
  ) -> Int32 {
    for name in wanted {
      var rest = unsafe UnsafeBufferPointer(start: offered, count: Int(offeredLength))[...]
      while let length = unsafe rest.popFirst(), unsafe rest.count >= Int(length) {
        if unsafe rest.prefix(Int(length)).elementsEqual(name) {
          unsafe chosen?.pointee = unsafe offered.map { unsafe $0 + rest.startIndex }
          unsafe chosenLength?.pointee = length
          return SSL_TLSEXT_ERR_OK
        }
        unsafe rest = unsafe rest.dropFirst(Int(length))
      }
    }
    return SSL_TLSEXT_ERR_ALERT_FATAL
  }
}
