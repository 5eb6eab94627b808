import AloftSystem

/// The functions of libpq. It is loaded at the first use, so that programs without a store need
/// neither it nor the libraries that it links.
@unsafe
struct LibPQ: @unchecked Sendable {
  // @unchecked: addresses of functions, which never change.
  typealias Handle = OpaquePointer?
  typealias Text = UnsafePointer<CChar>?
  typealias Texts = UnsafePointer<Text>?
  typealias Numbers = UnsafePointer<Int32>?
  typealias NoticeReceiver = @convention(c) (UnsafeMutableRawPointer?, Handle) -> Void

  let connectdbParams: @convention(c) (Texts, Texts, Int32) -> Handle
  let pingParams: @convention(c) (Texts, Texts, Int32) -> Int32
  let conninfoParse: @convention(c) (Text, UnsafeMutableRawPointer?) -> Handle
  let conninfo: @convention(c) (Handle) -> Handle
  let conninfoFree: @convention(c) (Handle) -> Void
  let finish: @convention(c) (Handle) -> Void
  let reset: @convention(c) (Handle) -> Void
  let setErrorVerbosity: @convention(c) (Handle, Int32) -> Int32
  let status: @convention(c) (Handle) -> Int32
  let transactionStatus: @convention(c) (Handle) -> Int32
  let errorMessage: @convention(c) (Handle) -> Text
  let socket: @convention(c) (Handle) -> Int32
  let setnonblocking: @convention(c) (Handle, Int32) -> Int32
  let setNoticeReceiver: @convention(c) (Handle, NoticeReceiver, UnsafeMutableRawPointer?) -> Handle
  let sendQuery: @convention(c) (Handle, Text) -> Int32
  let sendQueryParams:
    @convention(c) (Handle, Text, Int32, Numbers, Texts, Numbers, Numbers, Int32) -> Int32
  let sendPrepare: @convention(c) (Handle, Text, Text, Int32, Numbers) -> Int32
  let sendQueryPrepared:
    @convention(c) (Handle, Text, Int32, Texts, Numbers, Numbers, Int32) -> Int32
  let backendPID: @convention(c) (Handle) -> Int32
  let setSingleRowMode: @convention(c) (Handle) -> Int32
  let flush: @convention(c) (Handle) -> Int32
  let consumeInput: @convention(c) (Handle) -> Int32
  let isBusy: @convention(c) (Handle) -> Int32
  let getResult: @convention(c) (Handle) -> Handle
  let resultStatus: @convention(c) (Handle) -> Int32
  let resultErrorField: @convention(c) (Handle, Int32) -> Text
  let nfields: @convention(c) (Handle) -> Int32
  let getvalue: @convention(c) (Handle, Int32, Int32) -> UnsafeRawPointer?
  let getlength: @convention(c) (Handle, Int32, Int32) -> Int32
  let clear: @convention(c) (Handle) -> Void

  static let shared: Result<LibPQ, PostgresError> = unsafe Result { () throws(PostgresError) in
    try unsafe LibPQ()
  }

  private init() throws(PostgresError) {
    func missing() -> PostgresError {
      PostgresError(
        "a store needs PostgreSQL's client library, which can't be loaded "
          + "(\(unsafe Self.string(dlerror()))): install it, on Debian the package libpq5",
        isLasting: true)
    }
    guard let library = unsafe dlopen("libpq.so.5", RTLD_NOW | RTLD_LOCAL) else { throw missing() }
    func find<Function>(_ name: String) throws(PostgresError) -> Function {
      guard let address = unsafe dlsym(library, "PQ" + name) else { throw missing() }
      return unsafe unsafeBitCast(address, to: Function.self)
    }
    unsafe connectdbParams = try find("connectdbParams")
    unsafe pingParams = try find("pingParams")
    unsafe conninfoParse = try find("conninfoParse")
    unsafe conninfo = try find("conninfo")
    unsafe conninfoFree = try find("conninfoFree")
    unsafe finish = try find("finish")
    unsafe reset = try find("reset")
    unsafe setErrorVerbosity = try find("setErrorVerbosity")
    unsafe status = try find("status")
    unsafe transactionStatus = try find("transactionStatus")
    unsafe errorMessage = try find("errorMessage")
    unsafe socket = try find("socket")
    unsafe setnonblocking = try find("setnonblocking")
    unsafe setNoticeReceiver = try find("setNoticeReceiver")
    unsafe sendQuery = try find("sendQuery")
    unsafe sendQueryParams = try find("sendQueryParams")
    unsafe sendPrepare = try find("sendPrepare")
    unsafe sendQueryPrepared = try find("sendQueryPrepared")
    unsafe backendPID = try find("backendPID")
    unsafe setSingleRowMode = try find("setSingleRowMode")
    unsafe flush = try find("flush")
    unsafe consumeInput = try find("consumeInput")
    unsafe isBusy = try find("isBusy")
    unsafe getResult = try find("getResult")
    unsafe resultStatus = try find("resultStatus")
    unsafe resultErrorField = try find("resultErrorField")
    unsafe nfields = try find("nfields")
    unsafe getvalue = try find("getvalue")
    unsafe getlength = try find("getlength")
    unsafe clear = try find("clear")
  }

  static func string(_ text: Text) -> String { unsafe text.map(String.init(cString:)) ?? "" }

  /// A field of an error or a notice, by its letter in the protocol.
  func field(_ letter: Unicode.Scalar, of result: Handle) -> String {
    unsafe Self.string(resultErrorField(result, Int32(letter.value)))
  }

  /// The options that have a value, of an array of `PQconninfoOption`, which is freed.
  func take(options array: Handle) -> [String: String]? {
    guard var option: UnsafePointer<Text> = unsafe UnsafePointer(array) else { return nil }
    defer { unsafe conninfoFree(array) }
    var options: [String: String] = [:]
    // Each has six pointers and a number; the keyword comes first, and the value fourth.
    while unsafe option[0] != nil {
      let value: String = unsafe Self.string(option[3])
      if !value.isEmpty { options[unsafe Self.string(option[0])] = value }
      unsafe option += 7
    }
    return options
  }

  /// The options with what the service file and the environment add. libpq has no call for that, so
  /// this makes a connection that an invalid value ends before it has begun.
  func completed(_ given: [String: String]) -> [String: String] {
    let invalid: [String: String] = given.merging(["target_session_attrs": "none"]) { $1 }
    let handle: Handle = unsafe Self.withOptions(invalid) { unsafe connectdbParams($0, $1, 0) }
    defer { unsafe finish(handle) }
    return given.merging(unsafe take(options: conninfo(handle)) ?? [:]) { own, _ in own }
  }

  /// Whether the server admits this login now, or refuses it for a reason that passes: too many
  /// connections, or its own start or end. libpq has the SQLSTATE of a refusal only in its verbose
  /// message, which can be asked for only before a connection's second attempt.
  func isRefusalPassing(_ options: [String: String]) -> Bool {
    let handle: Handle = unsafe Self.withOptions(options) { unsafe connectdbParams($0, $1, 0) }
    defer { unsafe finish(handle) }
    if unsafe status(handle) == 0 { return true }
    let verbose: Int32 = 2
    _ = unsafe setErrorVerbosity(handle, verbose)
    unsafe reset(handle)
    let words: [Substring] = unsafe Self.string(errorMessage(handle)).split(separator: " ")
    return unsafe status(handle) == 0
      || words.contains { $0.count == 6 && $0.last == ":" && ["53", "57"].contains($0.prefix(2)) }
  }

  /// Passes the arrays of keywords and of values.
  static func withOptions<Value>(_ options: [String: String], _ body: (Texts, Texts) -> Value)
    -> Value
  {
    unsafe withPointers(to: options.keys.map { Array($0.utf8) }) { keys in
      unsafe withPointers(to: options.values.map { Array($0.utf8) }) { unsafe body(keys, $0) }
    }
  }

  /// Passes pointers to the values, each followed by a zero, and then a null pointer.
  static func withPointers<Value>(to values: [[UInt8]], _ body: ([Text]) -> Value) -> Value {
    var joined: [UInt8] = []
    joined.reserveCapacity(values.reduce(0) { $0 + $1.count + 1 })
    var offsets: [Int] = []
    for value in values {
      offsets.append(joined.count)
      joined += value
      joined.append(0)
    }
    return unsafe joined.withUnsafeBytes { bytes in
      let start: Text = unsafe bytes.baseAddress?.assumingMemoryBound(to: CChar.self)
      return unsafe body(offsets.map { unsafe start?.advanced(by: $0) } + [nil])
    }
  }
}
