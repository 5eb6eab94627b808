import Aloft
package import AloftEngine
package import AloftPool
import CAloft

/// Errors of the C API are `AloftError`s as well: those of the modules below, and those that arise
/// in this one, with a code of `aloft.h`.
extension AloftError {
  package init(_ code: Int, _ message: String) {
    self.init(.ofC, errno: Int32(truncatingIfNeeded: code), message)
  }

  package static func null(_ name: StaticString) -> AloftError {
    AloftError(ALOFT_EINVAL, "\(name) is NULL")
  }
  static func flags(_ given: UInt32) -> AloftError {
    AloftError(ALOFT_EINVAL, "flags must be 0, not \(given)")
  }
  /// For calls that only the event loop can make to which `what` belongs.
  static func otherLoop(_ what: StaticString, isLogged: Bool = true) -> AloftError {
    wrongThread("the \(what) belongs to another event loop: use aloft_execute", isLogged: isLogged)
  }
  /// `ALOFT_EWRONGTHREAD`, which is also logged, because programs often ignore results.
  /// - Parameter isLogged: false for a query, and for a call after the runtime's end.
  package static func wrongThread(_ message: String, isLogged: Bool) -> AloftError {
    AloftError(
      .ofC, errno: Int32(ALOFT_EWRONGTHREAD), detail: isLogged ? 0 : unloggedDetail, message)
  }
  private static var unloggedDetail: UInt64 { 1 }
  static let forked = AloftError(
    ALOFT_ESHUTDOWN,
    "this process was forked from one with event loops and lacks their threads: it may only exec")

  /// The code that a C function returns for it.
  package var codeOfC: Int {
    switch code {
    case .ofC: Int(errno)
    case .system where errno > 0: -Int(errno)
    case .invalidAddress where -Int(errno) == ALOFT_ENAMETOOLONG: ALOFT_ENAMETOOLONG
    case .connectionLimit, .listenerLimit, .loopLimit, .timerLimit, .mailboxLimit, .childLimit,
      .registryFull:
      ALOFT_ELIMIT
    case .nameTooLong: ALOFT_ENAMETOOLONG
    case .messageTooLarge: ALOFT_EMSGSIZE
    case .wrongThread: ALOFT_EWRONGTHREAD
    case .nameTaken: ALOFT_ENAMETAKEN
    case .nameUnknown: ALOFT_ENONAME
    case .notOwner: ALOFT_ENOTOWNER
    case .ownerEnded: ALOFT_ECLOSED
    case .foreignOwner: ALOFT_EFOREIGN
    case .inboxFull: ALOFT_EAGAIN
    case .descriptorLimit: ALOFT_EMFILE
    case .closed: ALOFT_ESHUTDOWN
    case .timedOut: ALOFT_ETIMEDOUT
    case .startFailed, .tooManyRestarts: ALOFT_EFAILED
    case .noReply: ALOFT_ENOREPLY
    case .notCallable: ALOFT_ENOTSUP
    case .refused: ALOFT_EREFUSED
    default: ALOFT_EINVAL
    }
  }

  /// Keeps the message for `aloft_last_error_message`, and returns the code.
  @inline(never)
  package func report(in function: StaticString = #function) -> Int {
    if codeOfC == ALOFT_EWRONGTHREAD, detail != Self.unloggedDetail {
      let name: Substring = function.description.prefix { $0 != "(" }
      let call: Substring = name.hasPrefix("aloft_") ? name : "a call"
      let line: String = "\(call) had no effect (ALOFT_EWRONGTHREAD): \(message)"
      LoopCheck.warn(of: line, line: line)
    }
    LastError.set(code == .invalidOption ? withNamesOfC(message) : message)
    return codeOfC
  }
}

extension AloftError.Code {
  fileprivate static let ofC = AloftError.Code(value: .max)
}

/// An error that C functions return.
package protocol ErrorOfC: Error {
  var asAloftError: AloftError { get }
}

extension AloftError: ErrorOfC {
  package var asAloftError: AloftError { self }

  @inline(never)
  package init(_ error: any Error) {
    self = (error as? any ErrorOfC)?.asAloftError ?? AloftError(ALOFT_EFAILED, "\(error)")
  }
}

extension PoolError: ErrorOfC {
  package var asAloftError: AloftError {
    switch code {
    case .staleReport, .staleLease: AloftError(ALOFT_ESTALE, message)
    case .poolLimit: AloftError(ALOFT_ELIMIT, message)
    default: AloftError(.invalidOption, message)
    }
  }
}

extension WorkerFailure: ErrorOfC {
  package var asAloftError: AloftError {
    let isLate = isMessageTooSlow || isWithoutProgress
    let code = isLate ? ALOFT_ETIMEDOUT : isLinkEnd ? ALOFT_ECLOSED : ALOFT_EFAILED
    return AloftError(code, description)
  }
}

/// Runs the body of a C function that returns a code, a number or a count. What `body` throws
/// becomes a code, and its message that of `aloft_last_error_message`.
@inline(__always)
package func returning<Code: FixedWidthInteger>(
  in function: StaticString = #function, _ body: () throws -> Int
) -> Code {
  do {
    return Code(truncatingIfNeeded: try body())
  } catch {
    return Code(truncatingIfNeeded: AloftError(error).report(in: function))
  }
}

/// The same for a function that returns `ALOFT_OK` unless `body` throws.
@inline(__always)
package func completing(in function: StaticString = #function, _ body: () throws -> Void) -> Int32 {
  returning(in: function) {
    try body()
    return ALOFT_OK
  }
}
