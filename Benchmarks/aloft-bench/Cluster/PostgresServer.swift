import BenchSupport
import Foundation

/// A PostgreSQL server on a Unix-domain socket in a folder. It ends with the bench.
package final class PostgresServer {
  package let port: Int
  private let folder: String
  private let programs: String
  private var postmaster: Child?
  /// Assignments for the environment of the programs that it starts from now on.
  var environment: [String] = []
  private var data: String { "\(folder)/data\(port)" }
  package var address: String { "host=\(folder) port=\(port) user=aloft dbname=postgres" }
  var socketPath: String { "\(folder)/.s.PGSQL.\(port)" }
  private var login: [String] { ["-d", address] }

  package init(folder: String, port: Int) throws {
    let root: String = "/usr/lib/postgresql"
    let versions: [String] = (try? FileManager.default.contentsOfDirectory(atPath: root)) ?? []
    guard
      let programs: String = ProcessInfo.processInfo.environment["ALOFT_POSTGRES_BIN"]
        ?? versions.compactMap({ Int($0) }).max().map({ "\(root)/\($0)/bin" })
    else { throw BenchError("PostgreSQL is missing: install the package postgresql") }
    (self.folder, self.port, self.programs) = (folder, port, programs)
  }

  // MARK: Data

  /// Replaces its data with an empty database. Only the administrator needs no password.
  package func create() throws {
    try? FileManager.default.removeItem(atPath: data)
    try run("initdb", ["-D", data, "-U", "aloft", "-A", "trust", "--no-locale", "--no-sync"])
    let rules: String = "local all,replication aloft trust\nlocal all all scram-sha-256\n"
    try Data(rules.utf8).write(to: URL(fileURLWithPath: "\(data)/pg_hba.conf"))
  }

  /// Replaces its data, so that it starts as the standby of `primary`, or as a copy by itself.
  package func clone(_ primary: PostgresServer, isStandby: Bool = true) throws {
    try? FileManager.default.removeItem(atPath: data)
    let options: [String] = ["-D", data, "-c", "fast", "--no-sync"] + (isStandby ? ["-R"] : [])
    try run("pg_basebackup", primary.login + options)
  }

  /// Replaces its data with that of another server. Neither runs.
  package func takeData(of other: PostgresServer) throws {
    try FileManager.default.removeItem(atPath: data)
    try FileManager.default.moveItem(atPath: other.data, toPath: data)
  }

  /// Replaces its data with what pg_upgrade makes of a stopped server's.
  package func upgrade(from old: PostgresServer) throws {
    try create()
    try run("pg_upgrade", ["-b", programs, "-d", old.data, "-D", data, "-U", "aloft", "--link"])
  }

  /// Follows a server by logical replication, and returns when the tables are copied.
  package func subscribe(to old: PostgresServer) throws {
    try run("pg_dump", old.login + ["--schema-only", "-f", "schema.sql"])
    try run("psql", login + ["-Xq", "-v", "ON_ERROR_STOP=1", "-f", "schema.sql"])
    try old.query("create publication move for all tables")
    try query("create subscription move connection '\(old.address)' publication move")
    try wait(until: "select bool_and(srsubstate in ('r', 's')) from pg_subscription_rel")
  }

  /// Repeats a query until its result is true.
  package func wait(until sql: String) throws {
    let deadline: ContinuousClock.Instant = .now + .seconds(120)
    while try query(sql) != ["t"] {
      guard .now < deadline else { throw BenchError("not true within 120 s: \(sql)") }
      Thread.sleep(forTimeInterval: 0.1)
    }
  }

  /// The lines of the result.
  @discardableResult
  package func query(_ sql: String) throws -> [String] { try run("psql", login + ["-XAtc", sql]) }

  // MARK: Processes

  /// Returns when it accepts connections.
  /// - Parameter isAlone: it commits without a standby.
  package func start(isAlone: Bool = false) throws {
    let settings: [String] = [
      "cluster_name=chaos", "synchronous_standby_names=\(isAlone ? "" : "chaos")",
      "wal_keep_size=256MB", "wal_retrieve_retry_interval=100ms", "listen_addresses=",
      "wal_level=logical",
    ]
    postmaster = try spawn(
      #"exec "$@" >>log 2>&1"#, "postgres",
      ["-D", data, "-k", folder, "-p", "\(port)"] + settings.flatMap { ["-c", $0] })
    let deadline: ContinuousClock.Instant = .now + .seconds(120)
    while (try? query("select")) == nil {
      guard .now < deadline else {
        let log: String = try String(contentsOfFile: "\(folder)/log", encoding: .utf8)
        throw BenchError("PostgreSQL hasn't started in 120 s: \(log.suffix(1_000))")
      }
      Thread.sleep(forTimeInterval: 0.05)
    }
  }

  /// Not by `pg_promote()`, whose snapshot the end of the recovery may cancel.
  package func promote() throws { try run("pg_ctl", ["promote", "-D", data, "-t", "110"]) }

  /// Shuts it down cleanly.
  package func stop() {
    postmaster?.signal(SIGINT)
    postmaster.take()?.stop(grace: .seconds(120))
  }

  /// Kills its processes. Only the postmaster gets the time to free the shared memory.
  package func crash() {
    postmaster?.signal(SIGSTOP)
    for process in children { kill(process, SIGKILL) }
    postmaster?.signal(SIGQUIT)
    postmaster?.signal(SIGCONT)
    postmaster.take()?.stop(grace: .seconds(30))
  }

  /// Signals all of its processes.
  package func signal(_ number: Int32) {
    postmaster?.signal(number)
    for process in children { kill(process, number) }
  }

  /// Stops the processes whose rows of `pg_stat_activity` match.
  package func pause(where condition: String) throws {
    let found: [String] = try query("select pid from pg_stat_activity where \(condition)")
    for process in children where found.contains("\(process)") { kill(process, SIGSTOP) }
  }

  package var processes: [pid_t] { postmaster.map { [$0.pid] + children } ?? [] }

  package var children: [pid_t] {
    guard let parent: pid_t = postmaster?.pid else { return [] }
    let names: [String] = (try? FileManager.default.contentsOfDirectory(atPath: "/proc")) ?? []
    return names.compactMap { pid_t($0) }.filter { process in
      let line: String? = try? String(contentsOfFile: "/proc/\(process)/stat", encoding: .utf8)
      return line?.split(separator: ")").last?.split(separator: " ")[1] == "\(parent)"
    }
  }

  @discardableResult
  private func run(_ program: String, _ arguments: [String]) throws -> [String] {
    let child: Child = try spawn(#""$@" 2>&1; echo "status $?""#, program, arguments)
    var lines: [String] = []
    while lines.last?.hasPrefix("status ") != true {
      lines.append(try child.readLine(within: .seconds(120)))
    }
    guard lines.last == "status 0" else {
      throw BenchError("\(program) failed: \(lines.joined(separator: "; "))")
    }
    return lines.dropLast()
  }

  /// PostgreSQL refuses to run as root.
  private func spawn(_ script: String, _ program: String, _ arguments: [String]) throws -> Child {
    var words: [String] = ["--chdir", folder] + environment + ["setpriv", "--pdeathsig", "QUIT"]
    if geteuid() == 0 { words += ["--reuid", "nobody", "--regid", "nogroup", "--clear-groups"] }
    words += ["sh", "-c", script, "sh", "\(programs)/\(program)"]
    return try Child(path: "/usr/bin/env", arguments: words + arguments, cpu: nil)
  }
}
