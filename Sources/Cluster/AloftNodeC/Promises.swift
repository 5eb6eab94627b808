import AloftAtomics
import AloftC
import AloftClientCore
import AloftLinks
import AloftSession
import CAloft

// Functions of the application that get exactly one call, as those of `StatusPromise` do, and more
// than a status.

/// The answer to a call to another node. Its bytes are good until the function returns.
typealias AnswerPromise = Promise<Result<CallOutcome, AloftError>>

extension AnswerPromise {
  convenience init(_ answered: aloft_answered?, _ context: UnsafeMutableRawPointer?) {
    self.init(ended: .failure(.runtimeClosed)) { result in
      let status: Int
      var bytes = unsafe UnsafeRawBufferPointer(start: nil, count: 0)
      switch result {
      case .success(.reply(let reply)):
        status = ALOFT_OK
        unsafe bytes = unsafe reply
      case .success(.failed(let code, let reason)):
        // 0 would mean success.
        status = max(1, Int(code))
        unsafe bytes = unsafe reason
      case .success(.timedOut):
        status = AloftError(ALOFT_ETIMEDOUT, "there was no answer in time").report()
      case .success(.linkDown):
        status = AloftError(ALOFT_ELINKDOWN, "the link ended before the answer came").report()
      case .failure(let failure): status = failure.report()
      }
      unsafe answered?(Int32(status), bytes.baseAddress, bytes.count, context)
    }
  }
}

extension StatusPromise {
  /// Runs `body`, and completes the promise with what came of it.
  func complete(_ body: () throws -> Void) { complete(Int(completing(body))) }
}

/// What became of a request for a session. Its bytes are good until the function returns.
typealias SessionPromise = Promise<Result<SessionReply, AloftError>>

struct SessionReply {
  var outcome: SessionOutcome
  var id: String
  var view: SessionView?
}

extension SessionReply {
  /// Throws `ALOFT_ESHUTDOWN` if the handle, the node or the runtime has ended before the answer.
  init(_ result: Result<SessionReply, AloftError>) throws(AloftError) {
    do { self = try result.get() } catch { throw AloftError(ALOFT_ESHUTDOWN, error.message) }
  }
}

extension AloftError {
  static let damaged = AloftError(ALOFT_EUNDECIDED, "the answer was damaged")
}

extension SessionPromise {
  convenience init(_ done: aloft_session_done?, _ context: UnsafeMutableRawPointer?) {
    self.init(ended: .failure(.runtimeClosed)) { result in
      guard let done = unsafe done else { return }
      switch result {
      case .success(let answer):
        let status = AloftError(answer.outcome)?.report() ?? ALOFT_OK
        unsafe withResult(answer.id, answer.outcome, answer.view) {
          unsafe done(Int32(status), $0, context)
        }
      case .failure(let failure):
        if failure.codeOfC == ALOFT_ESHUTDOWN { _ = failure.report() }
        unsafe done(Int32(ALOFT_ESHUTDOWN), nil, context)
      }
    }
  }
}
