import AloftSystem

/// The certificates of a ``TrustStore``, parsed once for all connections. libcurl would parse them
/// on the loop: for each connection, or at best once a day, whatever has become of the file.
@safe
final class Authorities: @unchecked Sendable {
  // @unchecked: OpenSSL locks a store, and nothing here changes after `init`.
  private typealias Handle = LibCurl.Handle

  /// `X509_V_FLAG_TRUSTED_FIRST` and `X509_V_FLAG_PARTIAL_CHAIN`, which libcurl sets, too.
  private static let flags: UInt = 0x8000 | 0x80000
  /// `SSL_CTRL_SET_VERIFY_CERT_STORE`.
  private static let setVerifyStore: Int32 = 106

  private let store: Handle
  private let free: @convention(c) (Handle) -> Void
  private let control: @convention(c) (Handle, Int32, Int, Handle) -> Int

  /// Blocks for some 50 ms. Nil if libcurl doesn't use OpenSSL, or the file has no certificate.
  init?(file: String, directories: [String]) {
    guard let library = try? unsafe LibCurl.shared.get(),
      unsafe library.version.contains(" OpenSSL/")
    else { return nil }
    // They must be those of the OpenSSL that libcurl links, which needn't be the gateway's.
    func find<Function>(_ name: String) -> Function? {
      unsafe dlsym(library.image, name).map { unsafe unsafeBitCast($0, to: Function.self) }
    }
    guard let make: @convention(c) () -> Handle = unsafe find("X509_STORE_new"),
      let free: @convention(c) (Handle) -> Void = unsafe find("X509_STORE_free"),
      let setFlags: @convention(c) (Handle, UInt) -> Int32 = unsafe find("X509_STORE_set_flags"),
      let load: @convention(c) (Handle, LibCurl.Text, LibCurl.Text) -> Int32 =
        unsafe find("X509_STORE_load_locations"),
      let clearErrors: @convention(c) () -> Void = find("ERR_clear_error"),
      let control: @convention(c) (Handle, Int32, Int, Handle) -> Int = unsafe find("SSL_CTX_ctrl"),
      let store = unsafe make()
    else { return nil }
    defer { clearErrors() }
    guard unsafe load(store, file, nil) == 1, unsafe setFlags(store, Self.flags) == 1 else {
      unsafe free(store)
      return nil
    }
    for directory in directories { _ = unsafe load(store, nil, directory) }
    unsafe self.store = store
    unsafe self.free = free
    unsafe self.control = control
  }

  deinit { unsafe free(store) }

  /// Makes an `SSL_CTX` verify with them. It keeps a reference of its own.
  func apply(to context: LibCurl.Handle) -> Bool {
    unsafe control(context, Self.setVerifyStore, 1, store) == 1
  }
}
