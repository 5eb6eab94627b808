import AloftSystem

/// Writes server-sent events.
package enum EventFraming {
  /// Appends a `data` field for each line, and the empty line that ends an event. Lines end with
  /// LF, CR or CR LF.
  package static func appendData(_ data: [UInt8], to out: inout [UInt8]) {
    out += field
    if contains(data, 10) || contains(data, 13) {
      var previous: UInt8 = 0
      for byte in data {
        if byte != 10, byte != 13 {
          out.append(byte)
        } else if byte == 13 || previous != 13 {
          out.append(10)
          out += field
        }
        previous = byte
      }
    } else {
      out += data
    }
    out.append(10)
    out.append(10)
  }

  private static let field: [UInt8] = Array("data: ".utf8)

  private static func contains(_ data: [UInt8], _ byte: Int32) -> Bool {
    unsafe memchr(data, byte, data.count) != nil
  }
}
