import AloftSystem
import Synchronization

/// The authorities that may sign the certificates of remote servers and of the issuer.
final class TrustStore: Sendable {
  /// What a transfer verifies with.
  struct Snapshot {
    /// Nil while libcurl has to read the files itself.
    var authorities: Authorities?
    /// Counts the readings.
    var generation: Int = 0
    var readAt: ContinuousClock.Instant = .now
    /// Tells whether the file has changed since; nil before the first reading.
    fileprivate var stamp: [Int]?
  }

  private static let systemBundle: String = "/etc/ssl/certs/ca-certificates.crt"
  private static let systemDirectory: String = "/etc/ssl/certs"

  /// Nil for libcurl's own choice.
  let file: String?
  let directory: String?
  /// The system's folder counts beside the file, unless another is given.
  let usesDefaultDirectory: Bool
  private let state = Mutex(Snapshot())
  /// Readings take turns, so that the last one has the newest file.
  private let reading = Mutex(())

  init() {
    (file, directory, usesDefaultDirectory) = (nil, nil, true)
  }

  /// libcurl leaves these variables to the program.
  init(file given: String?, environment: [String: String]) throws(Complaint) {
    if let given, unsafe access(given, R_OK) != 0 {
      throw Complaint("--ca-file: \(given) can't be read: \(Complaint.reason(errno))")
    }
    let variables: [String: String] = environment.filter { !$0.value.isEmpty }
    let system: String? = unsafe access(Self.systemBundle, R_OK) == 0 ? Self.systemBundle : nil
    file = given ?? variables["CURL_CA_BUNDLE"] ?? variables["SSL_CERT_FILE"] ?? system
    directory = variables["SSL_CERT_DIR"]
    usesDefaultDirectory = given != nil || file == nil
  }

  var snapshot: Snapshot { state.withLock { $0 } }

  /// Reads the authorities, which blocks: never on a loop. If that fails the former ones stay.
  func read() {
    reading.withLock { _ in
      let stamp: [Int] = stamp
      let folder: String? = directory ?? (usesDefaultDirectory ? Self.systemDirectory : nil)
      let next: Authorities? = file.flatMap {
        Authorities(file: $0, directories: folder.map { [$0] } ?? [])
      }
      let former: Snapshot = snapshot
      if next == nil, former.authorities != nil {
        say("warning: \(file ?? "") has no certificates that can be read: the former ones stay")
      }
      state.withLock {
        $0 = Snapshot(
          authorities: next ?? former.authorities, generation: former.generation + 1, stamp: stamp)
      }
    }
  }

  /// Has another thread read the file if it has changed, as when a certificate manager renews it.
  func readIfChanged() {
    guard let known = snapshot.stamp, case let current = stamp, current != known else { return }
    state.withLock { $0.stamp = current }
    Task.detached { self.read() }
  }

  private var stamp: [Int] {
    var status = stat()
    guard let file, unsafe stat(file, &status) == 0 else { return [] }
    return [Int(truncatingIfNeeded: status.st_ino), status.st_mtim.tv_sec, status.st_mtim.tv_nsec]
  }
}
