import AloftSystem
import BenchHarness
import BenchSupport
import Glibc

/// Three servers that keep what they have acknowledged, as people set them up for that, and writers
/// that create keys there.
package final class ServerGroup {
  let kind: PeerKind
  private let writers: PeerProgram
  private let data: ScratchDirectory
  package private(set) var servers: [Child] = []
  /// That of the first server; the others have the next ones.
  package let port: UInt16
  /// Milliseconds from the start of the last server until they accept writes.
  private(set) var formation = 0.0

  /// Those that are installed and start.
  /// - Parameter relays: those through which the replicas of redis reach their master.
  package static func start(
    _ kinds: [PeerKind], _ context: RunContext, relays: SlowRelays? = nil
  ) -> [ServerGroup] {
    PeerProgram.start(kinds, context).compactMap { writers in
      do {
        return try ServerGroup(writers, relays)
      } catch {
        context.progress.note("without \(writers.kind.rawValue): \(error)")
        return nil
      }
    }
  }

  private init(_ writers: PeerProgram, _ relays: SlowRelays?) throws {
    (kind, self.writers) = (writers.kind, writers)
    data = try ScratchDirectory()
    port = try LoopbackPort.free(inARow: 6)
    let master: UInt16 = try relays?.port(before: "\(port)") ?? port
    for index in 0..<3 {
      let folder = "\(data.path)/\(index)"
      mkdir(folder, 0o700)
      let (path, words) =
        kind == .etcd
        ? (PeerKind.etcdServer, Self.etcd(index, folder, port))
        : (PeerKind.redisServer, Self.redis(index, folder, port, master: master))
      servers.append(try Child(path: path, arguments: words, cpu: nil))
    }
    let began = monotonicNow()
    _ = try writers.measure("server \(port) \(kind == .etcd ? 3 : 2)")
    formation = Double(monotonicNow() - began) / 1e6
  }

  // They have nothing to save: their files go with the directory.
  deinit { for server in servers { server.stop(grace: .zero) } }

  /// Each write goes to the file at once, and the writer waits until a replica has it, too.
  private static func redis(_ index: Int, _ folder: String, _ first: UInt16, master: UInt16)
    -> [String]
  {
    let port = first + UInt16(index)
    var words = ["--port", "\(port)", "--bind", "127.0.0.1", "--dir", folder]
    words += ["--appendonly", "yes", "--appendfsync", "always", "--save", "", "--logfile", "log"]
    // Else replicas begin after five seconds.
    words += ["--repl-diskless-sync-delay", "0"]
    if index > 0 { words += ["--replicaof", "127.0.0.1 \(master)"] }
    return words
  }

  /// As it comes: a majority has each write on disk.
  private static func etcd(_ index: Int, _ folder: String, _ first: UInt16) -> [String] {
    func address(_ index: Int) -> String { "http://127.0.0.1:\(Int(first) + index)" }
    let peers = (0..<3).map { "\($0)=\(address(3 + $0))" }.joined(separator: ",")
    return [
      "--name", "\(index)", "--data-dir", folder, "--log-level", "fatal",
      "--logger", "zap", "--log-outputs", "\(folder)/log",
      "--listen-client-urls", address(index), "--advertise-client-urls", address(index),
      "--listen-peer-urls", address(3 + index),
      "--initial-advertise-peer-urls", address(3 + index), "--initial-cluster", peers,
    ]
  }

  func create(_ count: Int, writers: Int, bytes: Int) throws -> [Line] {
    try self.writers.measure("creates \(count) \(writers) \(bytes)")
  }
}
