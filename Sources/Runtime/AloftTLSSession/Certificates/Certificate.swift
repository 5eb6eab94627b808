import COpenSSL

/// Why a certificate or a key can't be used. It contains nothing of the file, which may be the one
/// with the secret.
package struct CertificateError: Error, Hashable, CustomStringConvertible {
  package let description: String

  package init(_ description: String) { self.description = description }
}

/// An object of OpenSSL's, which is freed at the end.
@safe
package class OpenSSLObject: @unchecked Sendable {
  // @unchecked: immutable, and OpenSSL counts references by atomic operations.
  fileprivate let pointer: OpaquePointer

  fileprivate init(_ pointer: OpaquePointer) { unsafe self.pointer = unsafe pointer }

  /// The pointer is valid during the call.
  @safe
  package func use<Value>(_ body: (OpaquePointer) -> Value) -> Value {
    defer { withExtendedLifetime(self) {} }
    return unsafe body(pointer)
  }
}

/// A certificate in OpenSSL's form.
@safe
package final class Certificate: OpenSSLObject, @unchecked Sendable {
  deinit { unsafe X509_free(pointer) }

  /// Seconds until it expires; negative afterwards.
  package var secondsLeft: Int64 { unsafe aloft__x509_seconds_left(pointer) }

  /// All certificates of a file, at least one.
  /// - Parameter what: the file's name in errors.
  package static func all(
    in pem: [UInt8], _ what: String
  ) throws(CertificateError) -> [Certificate] {
    try all(of: PEMBlock.all(pem, what), what)
  }

  package static func all(
    of blocks: [PEMBlock], _ what: String
  ) throws(CertificateError) -> [Certificate] {
    OpenSSLStart.once
    defer { ERR_clear_error() }
    var found: [Certificate] = []
    for block in blocks where block.label.hasSuffix("CERTIFICATE") {
      let certificate = unsafe withBIO(block.text) {
        unsafe PEM_read_bio_X509_AUX($0, nil, noPassphrase, nil)
      }
      guard let certificate = unsafe certificate else {
        throw CertificateError(
          "\(what) is damaged: the certificate at line \(block.line) can't be read: "
            + OpenSSLProblem.last())
      }
      found.append(unsafe Certificate(certificate))
    }
    guard !found.isEmpty else {
      throw CertificateError("\(what) contains no certificate\(PEMBlock.list(blocks))")
    }
    return found
  }
}

/// A private key in OpenSSL's form.
@safe
package final class PrivateKey: OpenSSLObject, @unchecked Sendable {
  deinit { unsafe EVP_PKEY_free(pointer) }

  /// The first private key of a file, which may also contain parameters of its curve, and
  /// certificates.
  /// - Parameters:
  ///   - what: the key's name in errors; `file` is that of its file.
  ///   - remedy: what to do with an encrypted key if there is no passphrase.
  package static func first(
    in pem: [UInt8], _ what: String = "the private key",
    file: String = "the private key's file", passphrase: String? = nil,
    remedy: String = ", and its passphrase can't be entered here"
  ) throws(CertificateError) -> PrivateKey {
    OpenSSLStart.once
    defer { ERR_clear_error() }
    let blocks = try PEMBlock.all(pem, what)
    guard let block = blocks.first(where: { $0.label.hasSuffix("PRIVATE KEY") }) else {
      throw CertificateError(
        "\(file) contains no private key\(PEMBlock.list(blocks))")
    }
    guard !block.isEncrypted || passphrase != nil else {
      throw CertificateError(
        "\(what) is encrypted\(remedy): `openssl pkey -in "
          + "KEY -out PLAIN` decrypts it, to a file that only this user can read")
    }
    let key = unsafe withBIO(block.text) { bio in
      guard let passphrase else {
        return unsafe PEM_read_bio_PrivateKey(bio, nil, noPassphrase, nil)
      }
      // Without a function the pointer is the passphrase (PEM_read_bio_PrivateKey(3)).
      return unsafe passphrase.withCString {
        unsafe PEM_read_bio_PrivateKey(bio, nil, nil, UnsafeMutableRawPointer(mutating: $0))
      }
    }
    guard let key = unsafe key else {
      if block.isEncrypted {
        throw CertificateError("\(what) can't be decrypted: the passphrase is wrong")
      }
      if block.label.hasPrefix("OPENSSH") {
        throw CertificateError("\(what) is one of SSH, which is no key for TLS")
      }
      throw CertificateError("\(what) can't be used: \(OpenSSLProblem.last())")
    }
    return unsafe PrivateKey(key)
  }
}

private func withBIO<Value>(_ bytes: [UInt8], _ body: (OpaquePointer) -> Value) -> Value {
  unsafe bytes.withUnsafeBytes { memory in
    guard let bio = unsafe BIO_new_mem_buf(memory.baseAddress, Int32(memory.count)) else {
      preconditionFailure("no memory")
    }
    defer { unsafe BIO_free(bio) }
    return unsafe body(bio)
  }
}

/// No passphrase is asked for: OpenSSL would do so on the terminal.
private func noPassphrase(
  _: UnsafeMutablePointer<CChar>?, _: Int32, _: Int32, _: UnsafeMutableRawPointer?
) -> Int32 { -1 }
