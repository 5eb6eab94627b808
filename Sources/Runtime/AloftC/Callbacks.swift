package import AloftAtomics
import AloftEngine
package import CAloft

/// A function of the application, and the context that it is called with.
@safe
package struct Callback<Function>: @unchecked Sendable {
  // @unchecked: immutable; the application keeps both safe to use on the threads that call.
  package let function: Function
  package let context: UnsafeMutableRawPointer?

  /// - Throws: for a function that is NULL.
  package init(
    _ function: Function?, _ context: UnsafeMutableRawPointer?, _ name: StaticString
  ) throws(AloftError) {
    guard let function else { throw .null(name) }
    self.function = function
    unsafe self.context = unsafe context
  }
}

/// A struct of functions of the application, and the context that they are called with.
@safe
package struct Callbacks<Functions: BitwiseCopyable>: @unchecked Sendable {
  // @unchecked: immutable; the application keeps all safe to use on the threads that call.
  package let functions: Functions
  package let context: UnsafeMutableRawPointer?

  /// - Parameters:
  ///   - none: a struct without functions, for those that `source` is too short to have.
  ///   - mayBeNull: whether `source` may be NULL, for no functions.
  package init(
    _ source: UnsafePointer<Functions>?, _ none: Functions, _ context: UnsafeMutableRawPointer?,
    mayBeNull: Bool = false
  ) throws(AloftError) {
    guard unsafe source != nil || mayBeNull else { throw .null("callbacks") }
    functions = unsafe try read(source, or: none)
    unsafe self.context = unsafe context
  }
}

/// Throws if a callback has returned a negative code.
func check(_ code: Int32?) throws(AloftError) {
  if let code, code < 0 { throw AloftError(Int(code), "a callback has returned \(code)") }
}

/// A function of the application that gets exactly one call, with a code: `ALOFT_ESHUTDOWN` if
/// nothing is left that could make it. The function may be NULL.
package typealias StatusPromise = Promise<Int>

extension StatusPromise {
  package convenience init(_ task: aloft_task?, _ context: UnsafeMutableRawPointer?) {
    self.init(ended: AloftError.runtimeClosed.report()) { code in
      unsafe task?(Int32(code), context)
    }
  }

  /// Nil for success. An error's message belongs to the thread, which also calls the function.
  package func complete(_ error: AloftError?) { complete(error?.report() ?? ALOFT_OK) }
}

extension Promise {
  /// Begins what will complete the promise. If that throws, the application is told by the code of
  /// its call, and its function isn't called.
  package func begin(_ body: (Promise) throws -> Void) throws {
    do {
      try body(self)
    } catch {
      withdraw()
      throw error
    }
  }
}
