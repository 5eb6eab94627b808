import AloftSystem
import BenchSupport
import Foundation

/// A folder for the files of servers, with a certificate that all of them show.
package struct ServerFiles {
  /// The folder, which is removed with this value.
  package let directory: ScratchDirectory
  /// The path of the certificate.
  package var certificate: String { directory.path + "/certificate.pem" }
  /// The path of its private key.
  package var key: String { directory.path + "/key.pem" }

  /// - Throws: `BenchError` if the program openssl fails.
  package init(_ machine: Machine) throws {
    directory = try ScratchDirectory()
    // An installed bench brings its own.
    let own: String = machine.sibling("openssl")
    let program: String = FileManager.default.isExecutableFile(atPath: own) ? own : "openssl"
    let openssl = Process()
    openssl.executableURL = URL(fileURLWithPath: "/usr/bin/env")
    openssl.arguments =
      [program, "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256"]
      + ["-config", "/dev/null", "-addext", "basicConstraints=critical,CA:TRUE"]
      + ["-nodes", "-days", "2", "-subj", "/CN=localhost", "-keyout", key, "-out", certificate]
    openssl.standardError = FileHandle.nullDevice
    try openssl.run()
    openssl.waitUntilExit()
    guard openssl.terminationStatus == 0 else { throw BenchError("openssl makes no certificate") }
  }
}
