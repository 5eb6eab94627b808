import AloftSystem
import BenchExtraWorkloads
import BenchHarness
import BenchSupport
import Foundation

/// A server of scenario 13-door with its load, a process and a core each.
final class DoorServer {
  enum Kind: String {
    case aloft
    case nginx
    case floorOpenSSL = "floor-openssl"
    case swiftNIO = "swift-nio"
  }

  let kind: Kind
  private let server: Child
  private let load: FixedLoad
  private let port: UInt16

  init(
    _ kind: Kind, _ service: RoleDoor.Service, _ files: ServerFiles, _ machine: Machine,
    connectionsMax: Int = 1024, loops: Int = 1
  ) throws {
    self.kind = kind
    let built = machine.peers
    let program: String
    var arguments: [String]
    var chosen: UInt16?
    switch kind {
    case .aloft:
      program = machine.executable
      arguments = ["role-door", service.rawValue, "--max-connections", "\(connectionsMax)"]
      arguments += ["--certificate", files.certificate, "--key", files.key, "--loops", "\(loops)"]
    case .floorOpenSSL:
      (program, arguments) = ("\(built)/tls-echo", [files.certificate, files.key])
    case .swiftNIO: (program, arguments) = (ServerKind.swiftNIO.path(on: machine), ["--websocket"])
    case .nginx:
      let free = try LoopbackPort.free()
      (program, arguments) = (Self.nginx, try Self.nginxArguments(free, files))
      chosen = free
    }
    server = try Child(path: program, arguments: arguments, cpu: machine.serverCore)
    if let chosen {
      try LoopbackPort.wait(for: chosen, within: .seconds(10))
      port = chosen
    } else {
      port = try server.readPort()
    }
    load = try FixedLoad(machine)
  }

  /// One that is installed here; else a word about it, and nil.
  static func peer(
    _ kind: Kind, _ service: RoleDoor.Service, _ files: ServerFiles, _ context: RunContext,
    prepare: (DoorServer) throws -> Void = { _ in }
  ) -> DoorServer? {
    let program =
      switch kind {
      case .nginx: nginx
      case .swiftNIO: ServerKind.swiftNIO.path(on: context.machine)
      case .floorOpenSSL, .aloft: context.machine.peers + "/tls-echo"
      }
    guard FileManager.default.isExecutableFile(atPath: program) else {
      context.noteMissing(kind.rawValue)
      return nil
    }
    do {
      let server = try DoorServer(kind, service, files, context.machine)
      try prepare(server)
      return server
    } catch {
      context.progress.note("without \(kind.rawValue): \(error)")
      return nil
    }
  }

  private static let nginx = "/usr/sbin/nginx"

  /// One process that ends with the bench, and writes no file.
  private static func nginxArguments(_ port: UInt16, _ files: ServerFiles) throws -> [String] {
    let configuration = """
      daemon off; master_process off; pid nginx.pid;
      events { worker_connections 1024; }
      http {
        access_log off;
        default_type 'text/plain; charset=utf-8';
        keepalive_requests 1000000000;
        server { listen 127.0.0.1:\(port); location / { return 200 "hello\\n"; } }
      }
      """
    let path = files.directory.path + "/nginx.conf"
    try configuration.write(toFile: path, atomically: false, encoding: .utf8)
    return ["-e", "stderr", "-p", files.directory.path, "-c", path]
  }

  /// Opens the connections of the load, which then stay.
  /// - Parameter what: as in `door_load.c`: `http`, `pipeline`, `websocket`, `tls`, `handshakes`.
  func open(_ what: String, connections: Int, size: Int) throws {
    _ = try load.obey("\(what) \(port) \(connections) \(size)")
  }

  /// As `FixedLoad.run`.
  func measure(milliseconds: Int) throws -> [Line] {
    try load.run(milliseconds: milliseconds, against: server)
  }

  /// Bytes of the server's memory for each connection that is open and quiet.
  func bytesPerConnection(_ connections: Int) throws -> Double {
    // What the first ones bring along is not of each.
    _ = try load.obey("hold \(port) 100")
    let before = try ProcFS.memory(of: server.pid).resident
    _ = try load.obey("hold \(port) \(connections)")
    return Double(try ProcFS.memory(of: server.pid).resident - before) / Double(connections)
  }

  func stop() {
    load.stop()
    // nginx doesn't end with its standard input, and has nothing to save.
    server.stop(grace: kind == .nginx ? .zero : .milliseconds(500))
  }
}
