import Glibc
import Synchronization

/// A connection to the primary that is made when it is needed, and again after a failure.
///
/// Calls block, each wait with a deadline, so it belongs on a thread of its own. It keeps no state
/// on the server between transactions, and works through a pooler.
@safe
final class PostgresConnection {
  typealias Row = [PostgresValue]

  let isInterrupted: Atomic<Bool> = Atomic(false)
  private let target: ConnectionString
  private let library: LibPQ
  private var handle: OpaquePointer?
  /// A warning during the present statement.
  private var warning: String?
  private let silenceMin: Duration
  /// How long the server may be silent. It grows with each time-out, for one that is only slow.
  private var silence: Duration

  private enum ResultStatus: Int32 {
    case commandOK = 1
    case tuplesOK = 2
    case singleTuple = 9
  }

  init(_ target: ConnectionString, silence: Duration) throws(PostgresError) {
    unsafe library = try LibPQ.shared.get()
    (self.target, silenceMin, self.silence) = (target, silence, silence)
  }

  deinit { close() }

  func close() {
    unsafe library.finish(handle)
    unsafe handle = nil
  }

  // MARK: Statements

  /// Runs one statement, and passes its rows as they arrive, until `take` returns false.
  func query(
    _ sql: String, _ parameters: [PostgresValue], columns: Int, _ take: (Row) -> Bool
  ) throws(PostgresError) {
    try connect()
    let lengths: [Int32] = parameters.map { Int32($0.bytes.count) }
    let binary: [Int32] = Array(repeating: 1, count: parameters.count)
    let sent: Int32 = unsafe LibPQ.withPointers(to: parameters.map(\.bytes)) { values in
      unsafe library.sendQueryParams(
        handle, sql, Int32(parameters.count), nil, values, lengths, binary, 1)
    }
    guard sent == 1, unsafe library.setSingleRowMode(handle) == 1 else { throw broken() }
    try receive(columns: columns, take)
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

  /// Runs any number of statements without parameters.
  func execute(_ sql: String) throws(PostgresError) {
    try connect()
    guard unsafe library.sendQuery(handle, sql) == 1 else { throw broken() }
    try receive(columns: 0) { _ in true }
  }

  /// Runs `body` in a transaction, or in the one that is open.
  func transaction<Value>(_ mode: String = "", _ body: () throws -> Value) throws -> Value {
    if unsafe handle != nil && library.transactionStatus(handle) != 0 { return try body() }
    do {
      try execute("begin \(mode)")
      let value: Value = try body()
      guard unsafe handle != nil else { throw PostgresError("the transaction was abandoned") }
      try execute("commit")
      return value
    } catch {
      close()
      throw error
    }
  }

  /// A statement counts only when all of its results have come, without an error or a warning: the
  /// commit follows the last row, and a cancelled wait for the standby is a success with a warning.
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
    // The next attempt looks for the primary again.
    close()
    throw failure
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
    let deadline: ContinuousClock.Instant = .now + silence
    while unsafe poll(&socket, 1, 50) <= 0 {
      guard isInterrupted.load(ordering: .relaxed) || .now >= deadline else { continue }
      close()
      defer { silence = min(silence * 2, silenceMin * 8) }
      throw PostgresError(
        "the database hasn't responded for \(silence.components.seconds) s: check its load, and "
          + "that its synchronous standby runs")
    }
  }

  private func broken() -> PostgresError {
    defer { close() }
    return unsafe PostgresError(LibPQ.string(library.errorMessage(handle)))
  }

  // MARK: Connecting

  /// Whether a server is there that accepts connections, of whichever user.
  var isServerUp: Bool { unsafe withOptions { unsafe library.pingParams($0, $1, 0) } == 0 }

  /// Only libpq's blocking call applies `connect_timeout` to each of several hosts.
  func connect() throws(PostgresError) {
    if unsafe handle != nil { return }
    if isInterrupted.load(ordering: .relaxed) { throw PostgresError("the node has stopped") }
    unsafe handle = withOptions { unsafe library.connectdbParams($0, $1, 0) }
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
    warning = unsafe library.field("M", of: notice)
  }

  private func withOptions<Value>(_ body: (LibPQ.Texts, LibPQ.Texts) -> Value) -> Value {
    unsafe LibPQ.withPointers(to: target.options.keys.map { Array($0.utf8) }) { keys in
      unsafe LibPQ.withPointers(to: target.options.values.map { Array($0.utf8) }) { values in
        unsafe body(keys, values)
      }
    }
  }
}
