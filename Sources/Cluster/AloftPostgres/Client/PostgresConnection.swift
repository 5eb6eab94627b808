import AloftSystem
import Synchronization

/// A connection to the primary that is made when it is needed, and again after a failure.
///
/// Calls block, each wait with a deadline, so it belongs on a thread of its own. Behind a pooler it
/// keeps no state on the server between transactions.
@safe
final class PostgresConnection {
  typealias Row = [PostgresValue]

  let isInterrupted: Atomic<Bool> = Atomic(false)
  /// Grows with each new connection.
  private(set) var generation: Int = 0
  /// Gets the server's warnings that don't put a commit in doubt.
  var onWarning: ((String) -> Void)?
  private let source: ConnectionSource
  private var target: ConnectionString
  private let library: LibPQ
  private var handle: OpaquePointer?
  /// Its place in the list of hosts, once it is known to be a primary.
  private var server: Int?
  /// One on which commits have stalled is tried last: its standby may have been promoted.
  private var stalledServer: Int?
  /// The warning that the present statement's wait for the standby was cancelled.
  private var warning: String?
  /// Prepared statements' names. Nil behind a pooler, which changes the server's process.
  private var statements: [String: String]?
  private var hasLostStatement: Bool = false
  private let silenceMin: Duration
  /// How long the server may be silent. It grows with each time-out, for one that is only slow.
  private var silence: Duration

  private enum ResultStatus: Int32 {
    case commandOK = 1
    case tuplesOK = 2
    case singleTuple = 9
  }

  init(_ source: ConnectionSource, silence: Duration) throws(PostgresError) {
    unsafe library = try LibPQ.shared.get()
    self.source = source
    target = source.current
    (silenceMin, self.silence) = (silence, silence)
  }

  deinit { close() }

  func close() {
    unsafe library.finish(handle)
    unsafe handle = nil
    server = nil
  }

  /// Closes it; the next one tries the other hosts first.
  func leaveServer() {
    stalledServer = server
    close()
  }

  /// Replaces it, and tries the other hosts first: the same name, too, may lead to a new primary by
  /// now. It stays if no other one opens, because the server may have none to spare.
  func replace() {
    guard unsafe handle != nil, !isInTransaction else { return }
    let former: OpaquePointer? = unsafe handle.take()
    let kept = (server: server.take(), statements: statements, target: target, number: generation)
    stalledServer = kept.server
    // A pooler without a free connection accepts the login, and then stays silent.
    if (try? connect(patience: .seconds(1))) != nil { return unsafe library.finish(former) }
    unsafe handle = former
    (server, statements, target, generation) = kept
  }

  var isInTransaction: Bool { unsafe handle != nil && library.transactionStatus(handle) != 0 }

  // MARK: Statements

  /// Otherwise parsing and planning take most of the server's time for a small statement.
  var isPreparing: Bool { statements != nil }

  /// Runs one statement, and passes its rows as they arrive, until `take` returns false.
  /// - Parameter recurs: whether the same text is run often, and is worth preparing.
  func query(
    _ sql: String, _ parameters: [PostgresValue], columns: Int, recurs: Bool = false,
    _ take: (Row) -> Bool
  ) throws(PostgresError) {
    try connect()
    let name: String? = recurs ? try preparedName(of: sql) : nil
    let count = Int32(parameters.count)
    let lengths: [Int32] = parameters.map { Int32($0.bytes.count) }
    let binary: [Int32] = Array(repeating: 1, count: parameters.count)
    let sent: Int32 = unsafe LibPQ.withPointers(to: parameters.map(\.bytes)) { values in
      guard let name else {
        return unsafe library.sendQueryParams(handle, sql, count, nil, values, lengths, binary, 1)
      }
      return unsafe library.sendQueryPrepared(handle, name, count, values, lengths, binary, 1)
    }
    guard sent == 1, unsafe library.setSingleRowMode(handle) == 1 else { throw broken() }
    try receive(columns: columns, take)
  }

  private func preparedName(of sql: String) throws(PostgresError) -> String? {
    guard isPreparing else { return nil }
    if let name: String = statements?[sql] { return name }
    // Behind a pooler that wasn't recognised, it must not be another client's.
    let name: String = "aloft_\(UInt64.random(in: 0...UInt64.max))"
    guard unsafe library.sendPrepare(handle, name, sql, 0, nil) == 1 else { throw broken() }
    // A quick answer to this says nothing about the time that the statement needs.
    let allowed: Duration = silence
    try receive(columns: 0) { _ in true }
    silence = allowed
    statements?[sql] = name
    return name
  }

  /// The last row of a statement that has one.
  @discardableResult
  func row(
    _ sql: String, _ parameters: [PostgresValue] = [], columns: Int = 1
  ) throws(PostgresError) -> Row {
    var last: Row?
    try query(sql, parameters, columns: columns) { row in
      last = row
      return true
    }
    guard let last else { throw .malformed }
    return last
  }

  /// All rows of a statement that has few.
  func rows(_ sql: String, _ parameters: [PostgresValue] = [], columns: Int) throws -> [Row] {
    var all: [Row] = []
    try query(sql, parameters, columns: columns) { row in
      all.append(row)
      return true
    }
    return all
  }

  /// Runs any number of statements without parameters.
  func execute(_ sql: String) throws(PostgresError) {
    try connect()
    guard unsafe library.sendQuery(handle, sql) == 1 else { throw broken() }
    try receive(columns: 0) { _ in true }
  }

  /// Runs `body` in a transaction, or in the one that is open.
  func transaction<Value>(_ mode: String = "", _ body: () throws -> Value) throws -> Value {
    if isInTransaction { return try body() }
    do {
      try execute("begin \(mode)")
      let value: Value = try body()
      guard isInTransaction else { throw PostgresError("the transaction was abandoned") }
      try execute("commit")
      return value
    } catch {
      if isInTransaction || (error as? PostgresError)?.isRefusal != true { close() }
      throw error
    }
  }

  /// A statement counts only when all of its results have come, without an error: the commit
  /// follows the last row. A cancelled wait for the standby is a success with a warning.
  private func receive(columns: Int, _ take: (Row) -> Bool) throws(PostgresError) {
    warning = nil
    var failure: PostgresError?
    do throws(PostgresError) {
      while let result: OpaquePointer = try unsafe nextResult() {
        defer { unsafe library.clear(result) }
        switch unsafe ResultStatus(rawValue: library.resultStatus(result)) {
        case .commandOK, .tuplesOK: continue
        case .singleTuple where unsafe library.nfields(result) != columns: failure = .malformed
        case .singleTuple: if unsafe !take(row(of: result, columns)) { return close() }
        case nil: if failure == nil { failure = unsafe error(of: result) }
        }
      }
    } catch {
      throw failure ?? error
    }
    silence = silenceMin
    if let warning, failure == nil { failure = PostgresError("the database warns: \(warning)") }
    guard let failure else { return }
    if failure.state == "26000" { hasLostStatement = true }
    // The next attempt looks for the primary again, unless this one was merely rolled back.
    if !failure.isRefusal { close() } else if isInTransaction { rollBack() }
    throw failure
  }

  /// Ends a transaction that has failed, or else the connection.
  private func rollBack() {
    if unsafe library.sendQuery(handle, "rollback") == 1 {
      while let result: OpaquePointer = try? unsafe nextResult() { unsafe library.clear(result) }
    }
    if isInTransaction { close() }
  }

  private func row(of result: OpaquePointer, _ columns: Int) -> Row {
    (0..<Int32(columns)).map { column in
      let length: Int = unsafe Int(library.getlength(result, 0, column))
      return unsafe .bytes(
        Array(UnsafeRawBufferPointer(start: library.getvalue(result, 0, column), count: length)))
    }
  }

  private func error(of result: OpaquePointer) -> PostgresError {
    let state: String = unsafe library.field("C", of: result)
    if state.isEmpty { return unsafe PostgresError(LibPQ.string(library.errorMessage(handle))) }
    // Authorisation, names, rights, unsupported features, and what the schema's functions raise.
    let isLasting: Bool = ["28", "3D", "3F", "42", "0A", "P0"].contains(state.prefix(2))
    return unsafe PostgresError(library.field("M", of: result), state: state, isLasting: isLasting)
  }

  private func nextResult() throws(PostgresError) -> OpaquePointer? {
    while unsafe library.isBusy(handle) == 1 {
      let unsent: Int32 = unsafe library.flush(handle)
      guard unsent >= 0 else { throw broken() }
      // libpq also reads while it sends.
      if unsafe library.isBusy(handle) == 0 { break }
      try wait(for: unsent == 0 ? POLLIN : POLLIN | POLLOUT)
      guard unsafe library.consumeInput(handle) == 1 else { throw broken() }
    }
    return unsafe library.getResult(handle)
  }

  private func wait(for events: Int32) throws(PostgresError) {
    var socket: pollfd = unsafe pollfd(
      fd: library.socket(handle), events: Int16(events), revents: 0)
    let began: ContinuousClock.Instant = .now
    let deadline: ContinuousClock.Instant = began + silence
    while unsafe poll(&socket, 1, 50) <= 0 {
      // Older versions of libpq can hold decrypted bytes while the socket is silent.
      guard unsafe library.consumeInput(handle) == 1 else { throw broken() }
      if unsafe library.isBusy(handle) == 0 { return }
      if hasPrimaryMoved {
        close()
        throw PostgresError("another host has become the primary")
      }
      if .now >= began + .milliseconds(FlowState.silenceMs), isFlowLost {
        leaveServer()
        throw PostgresError("packets to the database are lost: check its host and the network")
      }
      guard isInterrupted.load(ordering: .relaxed) || .now >= deadline else { continue }
      stalledServer = server
      close()
      defer { silence = min(silence * 2, silenceMin * 8) }
      throw PostgresError(
        "the database hasn't responded for \(silence.components.seconds) s: check its load, that "
          + "its synchronous standby runs, and that large packets pass (MTU)")
    }
  }

  private func broken() -> PostgresError {
    defer { close() }
    let message: String = unsafe LibPQ.string(library.errorMessage(handle))
    if message.contains("timed out") || message.contains("No route") { stalledServer = server }
    return PostgresError(message)
  }

  // MARK: Connecting

  private var hasPrimaryMoved: Bool {
    server != nil && server != target.hosts.primary.load(ordering: .relaxed)
  }

  private var isFlowLost: Bool {
    unsafe !target.hasOwnTimeout && FlowState(of: library.socket(handle))?.isLost == true
  }

  /// Servers, poolers and proxies close connections that are idle.
  private var isStale: Bool {
    guard server != nil, !isInTransaction else { return false }
    var socket: pollfd = unsafe pollfd(
      fd: library.socket(handle), events: Int16(POLLIN), revents: 0)
    return unsafe hasPrimaryMoved || poll(&socket, 1, 0) > 0
  }

  /// - Parameter isStarting: whether a host's refusal of the login is a lasting error.
  /// - Parameter patience: for the first answer of a host that has accepted the login.
  func connect(isStarting: Bool = false, patience: Duration = .seconds(5)) throws(PostgresError) {
    if isStale { close() }
    if unsafe handle != nil { return }
    target = source.current
    generation += 1
    let password: String? = try source.password()
    let hosts: HostList = target.hosts
    let known: Int = hosts.primary.load(ordering: .relaxed)
    let first: Int = stalledServer.take() == known ? known + 1 : known
    var failures: [PostgresError] = []
    for index in hosts.servers.indices.map({ ($0 + first) % hosts.servers.count }) {
      var options: [String: String] = target.options.merging(hosts.servers[index]) { $1 }
      if let password { options["password"] = password }
      do throws(PostgresError) {
        if isStarting { try logIn(options) } else { try open(options) }
        try checkPrimary(options, within: patience)
        server = index
        return hosts.primary.store(index, ordering: .relaxed)
      } catch {
        close()
        failures.append(error)
      }
    }
    throw failures.first(where: \.isLasting)
      ?? PostgresError(failures.map(\.description).sorted().joined(separator: "; "))
  }

  /// Asks the server itself, because a pooler reports what it has seen first.
  private func checkPrimary(
    _ options: [String: String], within patience: Duration
  ) throws(PostgresError) {
    let usual: Duration = silence
    defer { silence = usual }
    silence = patience
    let found: Row = try row(
      "select current_setting('transaction_read_only'), pg_backend_pid()::text", columns: 2)
    // A pooler makes up the process ID that it reports at the login.
    let isDirect: Bool = unsafe Int32(found[1].text) == library.backendPID(handle)
    statements = isDirect && !hasLostStatement ? [:] : nil
    if found[0].text == "off" { return }
    let place: String = ["host", "port"].compactMap { options[$0] }.joined(separator: ":")
    throw PostgresError("the server \(place) is read-only, and a node needs the primary")
  }

  /// libpq has no codes for failed connections. A server that is up and refuses means it.
  private func logIn(_ options: [String: String]) throws(PostgresError) {
    if (try? open(options)) != nil { return }
    // PQPING_OK, or PQPING_NO_ATTEMPT for invalid options.
    let ping: Int32 = unsafe LibPQ.withOptions(options) { unsafe library.pingParams($0, $1, 0) }
    do {
      try open(options)
    } catch {
      let passing: [String] = [
        "too many", "connection slots", "max_client_conn", "timeout", "the database system is",
        "cannot connect to server", "server_login_retry", "read-only", "Connection refused",
        "closed the connection", "terminating connection",
      ]
      // The ping fails, too, if TLS does.
      let isOfTLS: Bool = ["certificate", "private key", "not support SSL", "alert unknown ca"]
        .contains { error.description.contains($0) }
      guard [0, 3].contains(ping) || isOfTLS, !error.isLasting,
        !passing.contains(where: { error.description.contains($0) }),
        unsafe !library.isRefusalPassing(options)
      else { throw error }
      throw PostgresError(
        "\(error): check the user, password, database and certificates of the connection string"
          + (isOfTLS ? "; sslrootcert names the file of the server's authority" : ""),
        isLasting: true)
    }
  }

  /// Only libpq's blocking call applies `connect_timeout`.
  private func open(_ options: [String: String]) throws(PostgresError) {
    if isInterrupted.load(ordering: .relaxed) { throw PostgresError("the node has stopped") }
    unsafe handle = LibPQ.withOptions(options) { unsafe library.connectdbParams($0, $1, 0) }
    guard unsafe library.status(handle) == 0, unsafe library.setnonblocking(handle, 1) == 0 else {
      throw broken()
    }
    do {
      try target.checkEncryption(unsafe library.take(options: library.conninfo(handle)) ?? [:])
    } catch {
      close()
      throw error
    }
    let receiver: LibPQ.NoticeReceiver = { context, notice in
      guard let context = unsafe context else { return }
      unsafe Unmanaged<PostgresConnection>.fromOpaque(context).takeUnretainedValue().note(notice)
    }
    _ = unsafe library.setNoticeReceiver(
      handle, receiver, Unmanaged.passUnretained(self).toOpaque())
  }

  private func note(_ notice: OpaquePointer?) {
    guard unsafe library.field("V", of: notice) == "WARNING" else { return }
    // `VACUUM (SKIP_LOCKED)` warns with `lock_not_available` when it skips a table, as it should.
    guard unsafe library.field("C", of: notice) != "55P03" else { return }
    let message: String = unsafe library.field("M", of: notice)
    // The cancelled wait has no SQLSTATE of its own, and its text is translated.
    let file: String = unsafe library.field("F", of: notice)
    let isOfCommit: Bool = file.isEmpty || file.hasSuffix("syncrep.c")
    if isOfCommit { warning = message } else { onWarning?(message) }
  }
}
