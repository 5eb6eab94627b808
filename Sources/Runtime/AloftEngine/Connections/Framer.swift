import AloftAtomics
import AloftSystem

/// Divides a connection's input into the frames of the program's own protocol.
///
/// ```swift
/// enum ShortFrames: Framer {   // a byte of length, and as many bytes
///   static func frameLength(of input: RawSpan) -> Int? {
///     1 + Int(input.unsafeLoad(as: UInt8.self))
///   }
/// }
/// options.framer = ShortFrames.self
/// ```
/// Aloft keeps incomplete input, and each message is one whole frame, with its header. Writes
/// aren't changed. An incomplete frame at the end of the input is the error `EBADMSG`.
public protocol Framer: Sendable {
  /// The longest frame, at most 1 GiB. A peer that sends a longer one is reset. 1 MiB by default.
  static var frameBytesMax: Int { get }

  /// The length of the frame with which `input` begins, which may be more than has arrived; nil if
  /// more input is needed to tell. Called on the connection's loop, with at least one byte.
  /// - Throws: to reset the connection, which ends with `EPROTO`. So does a length below 1.
  static func frameLength(of input: RawSpan) throws -> Int?
}

extension Framer {
  /// 1 MiB.
  public static var frameBytesMax: Int { 1 << 20 }
}

/// The process's framers. `ConnectionSettings` names one by its number, and so stays as small.
enum Framers {
  private static let count = Locked<Int>(0)
  // An entry is written once, before any other thread learns its number.
  private nonisolated(unsafe) static let types: UnsafeMutablePointer<any Framer.Type> =
    .allocate(capacity: 256)

  static func register(_ type: any Framer.Type) throws(AloftError) -> UInt8 {
    let number: Int = count.withLock { count in
      if let known: Int = (0..<count).first(where: { unsafe types[$0] == type }) { return known }
      guard count <= UInt8.max else { return count }
      unsafe (types + count).initialize(to: type)
      count += 1
      return count - 1
    }
    try AloftError.check(number + 1, 1...256, "the number of types of Framer")
    return UInt8(number)
  }

  /// See `ConnectionHandler.frameLength`.
  static func frameLength(of input: UnsafeRawBufferPointer, by number: UInt8) -> Int {
    do {
      let length: Int? = unsafe try types[Int(number)].frameLength(of: input.bytes)
      return length == 0 ? -1 : length ?? 0
    } catch {
      return -1
    }
  }
}
