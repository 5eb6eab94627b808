import AloftC
import AloftEngine
import AloftTLS
import CAloft

/// Reads an array of certificates, each of which says its size, with the files that they name.
func readCertificates(
  _ first: UnsafePointer<aloft_tls_certificate>?, _ count: UInt32
) throws(AloftError) -> [TLSCertificate] {
  guard (1...1_024).contains(count) else {
    throw AloftError(ALOFT_EINVAL, "certificates_count must be between 1 and 1024, not \(count)")
  }
  guard let first = unsafe first else { throw .null("certificates") }
  // The caller's structs may be longer or shorter than ours.
  let size = unsafe first.pointee.struct_size
  var all: [TLSCertificate] = []
  for place in 0..<Int(count) {
    let one = unsafe UnsafeRawPointer(first) + place * size
    all.append(
      unsafe try readCertificate(one.assumingMemoryBound(to: aloft_tls_certificate.self)))
  }
  return all
}

func readCertificate(
  _ source: UnsafePointer<aloft_tls_certificate>
) throws(AloftError) -> TLSCertificate {
  let given = unsafe try read(source, or: aloft_tls_certificate())
  let passphrase = unsafe try text(given.passphrase, "passphrase")
  let keyFile = unsafe try text(given.key_file, "key_file")
  let pem = unsafe try readMemory(given.pem, given.pem_length, "pem")
  let keyPEM = unsafe try readMemory(given.key_pem, given.key_pem_length, "key_pem")
  let file = unsafe try text(given.file, "file")
  return try keepingNames { () throws(AloftError) in
    switch (file, pem) {
    case (let file?, nil):
      try TLSCertificate(file: file, keyFile: keyFile, passphrase: passphrase)
    case (nil, let pem?): try TLSCertificate(pem: pem, keyPEM: keyPEM, passphrase: passphrase)
    default: throw AloftError(ALOFT_EINVAL, "a certificate needs either file or pem")
    }
  }
}

func readAuthorities(
  _ path: UnsafePointer<CChar>?, _ name: StaticString
) throws(AloftError) -> TLSAuthorities? {
  guard let path = unsafe try text(path, name) else { return nil }
  return try keepingNames { () throws(AloftError) in try TLSAuthorities(file: path) }
}

extension UInt32 {
  func version() throws(AloftError) -> TLSVersion {
    try choice("version_min", [ALOFT_TLS_1_2: .v1_2, ALOFT_TLS_1_3: .v1_3])
  }
}

/// Bytes of the caller's, which may be NULL.
func readMemory(
  _ pointer: UnsafeRawPointer?, _ length: Int, _ name: StaticString
) throws(AloftError) -> [UInt8]? {
  guard let pointer = unsafe pointer else { return nil }
  guard (1...64 << 20).contains(length) else {
    throw AloftError(
      ALOFT_EINVAL, "\(name)_length must be between 1 and \(64 << 20), not \(length)")
  }
  return unsafe Array(UnsafeRawBufferPointer(start: pointer, count: length))
}

/// Errors about options have their names as in C. Those about files name files, which stay.
private func keepingNames<Value>(
  _ body: () throws(AloftError) -> Value
) throws(AloftError) -> Value {
  do throws(AloftError) {
    return try body()
  } catch {
    throw AloftError(error.codeOfC, error.message)
  }
}
