import Aloft
import AloftEngine
import AloftHTTP
import AloftHTTPCodec
import CAloft

extension HTTPAccess {
  /// The same in C's form, valid until `body` returns.
  func withC(_ body: (UnsafePointer<aloft_http_access>) -> Void) {
    var bytes: [CChar] = []
    let texts: [String?] = [method?.name, target, remoteAddress?.description, refusal]
    let places: [Int?] = texts.map { (text: String?) -> Int? in
      guard let text else { return nil }
      defer { bytes.append(contentsOf: text.utf8CString) }
      return bytes.count
    }
    var access: aloft_http_access = unsafe aloft_http_access()
    unsafe access.struct_size = MemoryLayout<aloft_http_access>.size
    unsafe access.body_bytes = UInt64(bodyBytes)
    unsafe access.duration_us = UInt64(duration / Duration.microseconds(1))
    unsafe access.status = UInt32(clamping: status?.code ?? 0)
    unsafe access.complete = isComplete ? 1 : 0
    unsafe bytes.withUnsafeBufferPointer { (memory: UnsafeBufferPointer<CChar>) in
      func text(_ index: Int) -> UnsafePointer<CChar>? {
        guard let place = places[index] else { return nil }
        return unsafe memory.baseAddress?.advanced(by: place)
      }
      unsafe access.method = text(0)
      unsafe access.target = text(1)
      unsafe access.address = text(2)
      unsafe access.refusal = text(3)
      unsafe body(&access)
    }
  }
}
