import AloftSystem
import BenchHarness
import BenchSupport
import Foundation

/// Three Sentinels that watch the redis servers of a `ServerGroup`, one for each of its machines.
final class Sentinels {
  /// Sentinel looks at a server every 50 to 100 ms, so less would take a healthy one for dead. It
  /// is also the longest that Aloft's standard timing bears silence.
  private static let downAfterMs: Int = 200
  /// After a split vote, the next one follows twice this time later.
  private static let failoverTimeoutMs: Int = 1_000
  private static let count: UInt16 = 3

  private let data: ScratchDirectory
  let processes: [Child]

  /// - Parameter master: its port. The replicas have the next two.
  init(master: UInt16) throws {
    let data = try ScratchDirectory()
    let first: UInt16 = try LoopbackPort.free(inARow: Self.count)
    let ports: Range<UInt16> = first..<first + Self.count
    processes = try ports.map { port in
      let path: String = "\(data.path)/\(port).conf"
      try Self.configuration(port, among: ports, master: master, folder: data.path)
        .write(toFile: path, atomically: false, encoding: .utf8)
      return try Child(path: PeerKind.redisServer, arguments: [path, "--sentinel"], cpu: nil)
    }
    self.data = data
    for port in ports { try LoopbackPort.wait(for: port, within: .seconds(10)) }
  }

  deinit { for process in processes { process.stop(grace: .zero) } }

  /// As Sentinel itself saves it once it has found the others, which would take seconds.
  private static func configuration(
    _ port: UInt16, among ports: Range<UInt16>, master: UInt16, folder: String
  ) -> String {
    func id(_ port: UInt16) -> String { String(format: "%040d", Int(port)) }
    var lines: [String] = [
      "port \(port)", "bind 127.0.0.1", "dir \"\(folder)\"", "logfile \(port).log",
      "sentinel myid \(id(port))", "sentinel monitor sessions 127.0.0.1 \(master) 2",
      "sentinel down-after-milliseconds sessions \(downAfterMs)",
      "sentinel failover-timeout sessions \(failoverTimeoutMs)",
    ]
    lines += [master + 1, master + 2].map { "sentinel known-replica sessions 127.0.0.1 \($0)" }
    lines += ports.filter { $0 != port }.map {
      "sentinel known-sentinel sessions 127.0.0.1 \($0) \(id($0))"
    }
    return lines.joined(separator: "\n") + "\n"
  }
}
