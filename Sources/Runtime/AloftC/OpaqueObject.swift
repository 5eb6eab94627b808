package import AloftEngine
import CAloft

/// A class whose objects the application has as pointers to opaque structs, such as `aloft_queue`.
package protocol OpaqueObject: AnyObject {
  /// The parameter by which functions take the pointer, for error messages.
  static var parameter: StaticString { get }
  /// Refuses all calls in a process that can't use the objects.
  static func checkProcess() throws(AloftError)
}

extension OpaqueObject {
  package static func checkProcess() throws(AloftError) {}

  /// The object behind a pointer of the application.
  package static func of(_ pointer: OpaquePointer?) throws(AloftError) -> Self {
    unsafe try unretained(pointer).takeUnretainedValue()
  }

  /// The same without counting a reference.
  @inline(__always)
  package static func unretained(
    _ pointer: OpaquePointer?
  ) throws(AloftError) -> Unmanaged<Self> {
    guard let pointer = unsafe pointer else { throw .null(parameter) }
    try checkProcess()
    return unsafe .fromOpaque(UnsafeRawPointer(pointer))
  }

  /// Runs the body of a C function with the object behind a pointer; see `completing`.
  package static func with(
    _ pointer: OpaquePointer?, in function: StaticString = #function, _ body: (Self) throws -> Void
  ) -> Int32 {
    completing(in: function) { unsafe try body(of(pointer)) }
  }

  /// The same for a function that returns a number; see `returning`.
  package static func ask<Code: FixedWidthInteger>(
    _ pointer: OpaquePointer?, in function: StaticString = #function, _ body: (Self) throws -> Int
  ) -> Code {
    returning(in: function) { unsafe try body(of(pointer)) }
  }

  /// As `ask`, without counting a reference, for which all threads would share one cache line.
  /// `body` must call no code of the application, which could destroy the object.
  @inline(__always)
  static func askUnretained(
    _ pointer: OpaquePointer?, in function: StaticString = #function, _ body: (Self) throws -> Int
  ) -> Int32 {
    returning(in: function) { unsafe try unretained(pointer)._withUnsafeGuaranteedRef(body) }
  }

  package var pointer: OpaquePointer {
    unsafe OpaquePointer(Unmanaged.passUnretained(self).toOpaque())
  }

  /// Gives the application a reference, which it has until `takeBack`.
  package func handOut() -> OpaquePointer {
    unsafe OpaquePointer(Unmanaged.passRetained(self).toOpaque())
  }

  /// Runs the body of a C function that makes an object, and stores it where the application says.
  package static func create(
    at place: UnsafeMutablePointer<OpaquePointer?>?, _ make: () throws -> Self
  ) -> Int32 {
    completing {
      guard let place = unsafe place else { throw AloftError.null(parameter) }
      unsafe place.pointee = try make().handOut()
    }
  }

  /// Takes over the application's reference.
  @discardableResult
  package static func takeBack(_ pointer: OpaquePointer?) throws(AloftError) -> Self {
    unsafe try unretained(pointer).takeRetainedValue()
  }

  /// The same for a function that accepts NULL.
  package static func destroy(_ pointer: OpaquePointer?) -> Int32 {
    if unsafe pointer != nil { unsafe _ = try? takeBack(pointer) }
    return Int32(ALOFT_OK)
  }
}
