internal import AloftC
internal import AloftEngine
internal import AloftMCPCore
internal import CAloft
internal import Synchronization

/// A call whose function is in C, until that or another thread ends it.
@safe
final class OpenCall: BlockingCall, @unchecked Sendable {
  // @unchecked: `texts` is accessed under the lock of `state`, and its memory freed at the end.

  /// The application's functions, and what they are called with.
  @safe
  struct Functions: @unchecked Sendable {
    // @unchecked: immutable; the application keeps all safe to use on any thread.
    let onCall: aloft_on_tool_call
    let onCancel: aloft_on_tool_call?
    let context: UnsafeMutableRawPointer?
  }

  /// What a call is for, which decides what it may say.
  enum Purpose: Sendable {
    case tool(ToolCall)
    /// To read the resource of this address and type.
    case resource(String, type: String?, ToolCall)
    case prompt(ToolCall)
  }

  /// What a call has said: parts of a result, messages of a prompt, or a resource.
  struct Answer: Sendable {
    var parts: [PromptMessage] = []
    var structured: JSON?
  }

  /// Why a call has failed, in the application's words.
  struct Failure: ClientFacingError {
    let description: String
  }

  private struct State {
    /// Nil before the beginning and after the end.
    var reply: CheckedContinuation<Result<Answer, Failure>, Never>?
    var isRunning = false
    var isCancelled = false
    var speaker = PromptMessage.Role.user
    var answer = Answer()
    /// What the user has entered, nil for a field that was left empty.
    var fields: [String: JSONText?] = [:]
    var formCount = 0
    /// Questions that wait for the user.
    var questions: [Int: Task<Void, Never>] = [:]
    var questionCount = 0
  }

  /// All of the process, by the number that the application has.
  private static let open = Mutex<[UInt64: OpenCall]>([:])
  private static let count = Atomic<UInt64>(0)

  let arguments: JSONText
  let purpose: Purpose
  let threads: CallThreads
  private let functions: Functions
  private let number = count.add(1, ordering: .relaxed).newValue
  private let state = Mutex(State())
  /// What the application has got: arguments by their name, and what was saved.
  private var texts: [String: UnsafeMutableBufferPointer<CChar>] = unsafe [:]

  private init(
    _ functions: Functions, _ arguments: JSONText, _ purpose: Purpose, _ threads: CallThreads
  ) {
    self.functions = functions
    self.arguments = arguments
    self.purpose = purpose
    self.threads = threads
  }

  deinit { unsafe texts.values.forEach { unsafe $0.deallocate() } }

  /// Has the application's function called, and waits until the call is ended.
  static func run(
    _ functions: Functions, _ arguments: JSONText, for purpose: Purpose, on threads: CallThreads
  ) async throws(Failure) -> Answer {
    let one = OpenCall(functions, arguments, purpose, threads)
    let result = await withTaskCancellationHandler {
      await withCheckedContinuation { reply in
        one.state.withLock { $0.reply = reply }
        open.withLock { $0[one.number] = one }
        threads.run(one)
      }
    } onCancel: {
      one.cancel()
    }
    return try result.get()
  }

  /// The call that the application means.
  static func of(_ call: aloft_tool_call) throws(AloftError) -> OpenCall {
    guard let found = open.withLock({ $0[call.id] }) else {
      throw AloftError(ALOFT_ESTALE, "the call has ended, or never existed")
    }
    return found
  }

  /// All of a server.
  static func all(on threads: CallThreads) -> [OpenCall] {
    open.withLock { $0.values.filter { $0.threads === threads } }
  }

  // MARK: The function

  /// On a thread that may be blocked.
  func run() {
    let isWanted = state.withLock { state in
      state.isRunning = !state.isCancelled
      return state.isRunning
    }
    guard isWanted else { return fail("the call was cancelled") }
    unsafe functions.onCall(aloft_tool_call(id: number), functions.context)
  }

  func cancel() {
    // Counted before it is marked: whoever finds the mark can wait for the function.
    threads.enter()
    defer { threads.leave() }
    let (isNews, questions) = state.withLock { state in
      defer { state.isCancelled = true }
      let isNews = !state.isCancelled && state.isRunning && state.reply != nil
      return (isNews, state.questions.values)
    }
    for question in questions { question.cancel() }
    if isNews { unsafe functions.onCancel?(aloft_tool_call(id: number), functions.context) }
  }

  var isCancelled: Bool { state.withLock { $0.isCancelled } }

  // MARK: The result

  /// The call as its tool sees it.
  func toolCall() throws(AloftError) -> ToolCall {
    guard case .tool(let call) = purpose else {
      throw AloftError(ALOFT_EINVAL, "this function is for calls of tools alone")
    }
    return call
  }

  func setSpeaker(_ speaker: PromptMessage.Role) throws(AloftError) {
    guard case .prompt = purpose else {
      throw AloftError(ALOFT_EINVAL, "only a prompt has messages of different speakers")
    }
    state.withLock { $0.speaker = speaker }
  }

  func add(_ part: Content) throws(AloftError) {
    if case .resource = purpose {
      throw AloftError(
        ALOFT_EINVAL,
        "a resource has one part: use aloft_tool_answer or aloft_tool_answer_bytes alone")
    }
    state.withLock { $0.answer.parts.append(PromptMessage($0.speaker, part)) }
  }

  func setStructured(_ value: JSON) throws(AloftError) {
    _ = try toolCall()
    state.withLock { $0.answer.structured = value }
  }

  /// Ends the call with what was added to it.
  func answer(_ text: String?) throws(AloftError) {
    if case .resource(let uri, let type, _) = purpose {
      guard let text else { throw AloftError.null("text") }
      return end(with: ResourceContents(uri: uri, text: text, type: type))
    }
    if let text { try add(.text(text)) }
    end(
      .success(
        state.withLock { state in
          if state.answer.parts.isEmpty, let structured = state.answer.structured {
            state.answer.parts = [.user(structured.text)]
          }
          return state.answer
        }))
  }

  func answer(_ bytes: [UInt8]) throws(AloftError) {
    guard case .resource(let uri, let type, _) = purpose else {
      throw AloftError(
        ALOFT_EINVAL, "only a resource is answered by bytes: see aloft_tool_add_resource_bytes")
    }
    end(with: ResourceContents(uri: uri, bytes: bytes, type: type))
  }

  private func end(with resource: ResourceContents) {
    end(.success(Answer(parts: [PromptMessage(.user, .resource(resource))])))
  }

  /// Ends the reading of a resource without contents.
  func endWithoutResource() throws(AloftError) {
    guard case .resource = purpose else {
      throw AloftError(ALOFT_EINVAL, "only a resource can be missing: use aloft_tool_fail")
    }
    end(.success(Answer()))
  }

  func fail(_ reason: String) { end(.failure(Failure(description: reason))) }

  /// The first end counts.
  private func end(_ result: Result<Answer, Failure>) {
    let (reply, questions) = state.withLock { ($0.reply.take(), $0.questions.values) }
    for question in questions { question.cancel() }
    Self.open.withLock { _ = $0.removeValue(forKey: number) }
    reply?.resume(returning: result)
  }

  // MARK: Questions

  /// Keeps a question that ends with the call. Returns what ends it before.
  func keep(_ question: Task<Void, Never>) -> () -> Void {
    let (number, isOver) = state.withLock { state in
      state.questionCount += 1
      state.questions[state.questionCount] = question
      return (state.questionCount, state.isCancelled || state.reply == nil)
    }
    if isOver { question.cancel() }
    return { self.state.withLock { $0.questions.removeValue(forKey: number) }?.cancel() }
  }

  /// What a user has entered can be read as arguments.
  func take(_ entered: JSONText, _ names: [String]) {
    state.withLock { state in
      for name in names { state.fields.updateValue(entered[name], forKey: name) }
      state.formCount += 1
    }
  }

  // MARK: The arguments

  /// The value of a field or an argument; nil for one that was left out. Without a name, all
  /// arguments.
  func value(_ name: String?) -> JSONText? {
    guard let name else { return arguments }
    return state.withLock { $0.fields[name] } ?? arguments[name]
  }

  /// The same as text, with a NUL behind it.
  func text(_ name: String?) -> UnsafeMutableBufferPointer<CChar>? {
    guard let value = value(name), value.kind != .null else { return nil }
    // A field may hide an argument whose text is in use.
    let form = state.withLock { $0.formCount }
    return unsafe keep(value.string ?? value.text, as: "\(name ?? "")\0\(form)")
  }

  /// What the call has saved last.
  func savedText() throws -> UnsafePointer<CChar>? {
    guard let text = try toolCall().saved(String.self) else { return nil }
    return unsafe UnsafePointer(keep(text, as: "\0saved \(text)").baseAddress)
  }

  /// Whose call it is.
  func principal() throws(AloftError) -> UnsafePointer<CChar>? {
    switch purpose {
    case .tool(let call), .resource(_, _, let call), .prompt(let call):
      guard let name = call.principal else { return nil }
      return unsafe UnsafePointer(keep(name, as: "\0principal").baseAddress)
    }
  }

  func taskID() throws(AloftError) -> UnsafePointer<CChar>? {
    guard let id = try toolCall().taskID else { return nil }
    return unsafe UnsafePointer(keep(id, as: "\0task").baseAddress)
  }

  /// The same memory each time, until the call ends. A name from C has no NUL, so that keys differ.
  private func keep(_ text: String, as key: String) -> UnsafeMutableBufferPointer<CChar> {
    unsafe state.withLock { _ in
      if let known = unsafe texts[key] { return unsafe known }
      let bytes = Array(text.utf8CString)
      let text = UnsafeMutableBufferPointer<CChar>.allocate(capacity: bytes.count)
      _ = unsafe text.initialize(from: bytes)
      unsafe texts[key] = text
      return unsafe text
    }
  }
}
