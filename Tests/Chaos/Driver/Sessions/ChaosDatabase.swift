import AloftSystem
import BenchCluster
import Foundation

/// A primary with a synchronous standby, and their faults.
///
/// Each node reaches the servers' sockets through a symbolic link of its own, which works from any
/// network namespace, and can be taken away.
final class ChaosDatabase {
  private let folder: ScratchDirectory
  private var primary: PostgresServer
  private var standby: PostgresServer
  /// For copies. The cluster's nodes don't know its port.
  private let spare: PostgresServer
  private var password: String = UUID().uuidString

  init(nodes: Int) throws {
    folder = try ScratchDirectory()
    if geteuid() == 0 {
      try FileManager.default.setAttributes(
        [.ownerAccountName: "nobody"], ofItemAtPath: folder.path)
    }
    primary = try PostgresServer(folder: folder.path, port: 5432)
    standby = try PostgresServer(folder: folder.path, port: 5433)
    spare = try PostgresServer(folder: folder.path, port: 5434)
    try primary.create()
    try primary.start()
    try replaceStandby()
    try createRole(on: primary)
    try publishPassword()
    for node in 0..<nodes { try connect(node) }
  }

  deinit {
    primary.crash()
    standby.crash()
    spare.crash()
  }

  /// What runs a node on this database, or on its clone.
  func prefix(_ node: Int, isOnClone: Bool = false) -> [String] {
    let hosts: String =
      isOnClone ? "\(link(node)) port=\(spare.port)" : "\(link(node)),\(link(node)) port=5432,5433"
    return [
      "/usr/bin/env",
      "ALOFT_BENCH_STORE=host=\(hosts) user=node passfile=\(folder.path)/passwords "
        + "dbname=postgres application_name=n\(node)",
    ]
  }

  func begin(_ fault: ChaosFault, node: Int) throws {
    switch fault {
    case .databaseCrash: primary.crash()
    case .databasePause: primary.signal(SIGSTOP)
    case .standbyAway: standby.crash()
    case .failover: try primary.pause(where: "backend_type = 'walsender'")
    case .lateStatements: try primary.pause(where: "application_name = 'n\(node)'")
    case .pgUpgrade: primary.stop()
    case .logicalSwitch:
      try spare.create()
      try spare.start(isAlone: true)
      try createRole(on: spare)
      try spare.subscribe(to: primary)
    case .pointInTime: try spare.clone(primary, isStandby: false)
    case .cloned:
      try spare.clone(primary, isStandby: false)
      try spare.start(isAlone: true)
    case .newPassword:
      password = UUID().uuidString
      try primary.query("alter role node password '\(password)'")
      try apply("pg_terminate_backend", to: "n_")
    case .storeless, .storelessLeader:
      try FileManager.default.removeItem(atPath: link(node))
      try apply("pg_terminate_backend", to: "n\(node)")
    default: break
    }
  }

  /// What is repeated while a fault lasts. Before a failover, it makes commits visible that the
  /// standby will never have.
  func disturb(_ fault: ChaosFault) throws {
    if fault == .terminated { try apply("pg_terminate_backend", to: "n_") }
    if fault == .failover { try apply("pg_cancel_backend", to: "n_") }
  }

  func end(_ fault: ChaosFault, node: Int) throws {
    switch fault {
    case .databaseCrash: try primary.start()
    case .databasePause, .lateStatements: primary.signal(SIGCONT)
    case .standbyAway: try standby.start()
    case .failover:
      primary.crash()
      swap(&primary, &standby)
      try primary.promote()
      try replaceStandby()
    case .pgUpgrade:
      try spare.upgrade(from: primary)
      try switchToSpare()
    case .logicalSwitch:
      try finishReplication()
      try switchToSpare()
    case .pointInTime: try switchToSpare()
    case .cloned: spare.crash()
    case .newPassword: try publishPassword()
    case .storeless, .storelessLeader: try connect(node)
    default: break
    }
  }

  private func createRole(on server: PostgresServer) throws {
    try server.query(
      "create role node login password '\(password)'; grant create on database postgres to node")
  }

  /// libpq reads the file for each connection.
  private func publishPassword() throws {
    let path: String = "\(folder.path)/passwords"
    try Data("*:*:*:node:\(password)\n".utf8).write(to: URL(fileURLWithPath: path))
    try FileManager.default.setAttributes([.posixPermissions: 0o600], ofItemAtPath: path)
  }

  /// Locks the nodes out, and stops the subscriber when it has all that they wrote.
  private func finishReplication() throws {
    try primary.query("alter role node nologin")
    try primary.wait(
      until: "select count(pg_terminate_backend(pid)) = 0 from pg_stat_activity "
        + "where usename = 'node'")
    let position: String = try primary.query("select pg_current_wal_flush_lsn()").joined()
    try primary.wait(
      until: "select replay_lsn >= '\(position)' from pg_stat_replication "
        + "where application_name = 'move'")
    try spare.query("drop subscription move")
    spare.stop()
  }

  /// The spare's database answers at the primary's address from now on.
  private func switchToSpare() throws {
    primary.crash()
    standby.crash()
    try primary.takeData(of: spare)
    try primary.start()
    try replaceStandby()
  }

  private func apply(_ function: String, to pattern: String) throws {
    try primary.query(
      "select \(function)(pid) from pg_stat_activity where application_name like '\(pattern)'")
  }

  private func replaceStandby() throws {
    try standby.clone(primary)
    try standby.start()
  }

  private func link(_ node: Int) -> String { "\(folder.path)/n\(node)" }

  private func connect(_ node: Int) throws {
    try FileManager.default.createSymbolicLink(atPath: link(node), withDestinationPath: ".")
  }
}
