import AloftSystem
import Synchronization

/// What a node's new connections are made from. It may change while the node runs.
package final class ConnectionSource: Sendable {
  private let string: Mutex<ConnectionString>
  private let passwordFile: String?

  init(_ string: ConnectionString, passwordFile: String?) throws(PostgresError) {
    self.string = Mutex(string)
    self.passwordFile = passwordFile
    _ = try password()
  }

  var current: ConnectionString { string.withLock { $0 } }

  /// Any thread. Connections that are open stay so.
  package func replace(with new: ConnectionString) {
    string.withLock { if $0.options != new.options { $0 = new } }
  }

  /// What the password file has now, without the end of its line; nil if there is none.
  func password() throws(PostgresError) -> String? {
    guard let passwordFile else { return nil }
    let lines: [ArraySlice<UInt8>]
    do {
      lines = try TextFile.bytes(passwordFile).split { $0 == 0x0A || $0 == 0x0D }
    } catch {
      throw PostgresError("store-password-file: \(error)", isLasting: true)
    }
    guard lines.count == 1, !lines[0].contains(0),
      let password = String(validating: lines[0], as: UTF8.self)
    else {
      throw PostgresError(
        "store-password-file: \(passwordFile) must have the password alone, as one line of UTF-8, "
          + "and is read for each connection", isLasting: true)
    }
    // Windows begins a file with a byte-order mark.
    return String(password.trimmingPrefix("\u{FEFF}"))
  }
}
