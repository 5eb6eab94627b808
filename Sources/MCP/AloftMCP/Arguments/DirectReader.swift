/// Reads an argument by code that the tool's module has compiled for its type. Generic code would
/// look the type up at run time, which takes longer than reading most values.
@usableFromInline
@safe struct DirectReader: Sendable {
  /// Initializes the memory with a value of `type`, unless it throws.
  @usableFromInline
  typealias Read = @Sendable (JSONText, UnsafeMutableRawPointer) throws(ArgumentError) -> Void

  /// On the stack. `withUnsafeTemporaryAllocation` would look a type up, too.
  private typealias Memory = InlineArray<16, UInt64>

  /// A ``ToolArgument``.
  let type: Any.Type
  private let read: Read

  /// Nil for a type that is too large.
  init?<Value>(_ type: Value.Type, _ read: @escaping Read) {
    guard MemoryLayout<Value>.size <= MemoryLayout<Memory>.size,
      MemoryLayout<Value>.alignment <= MemoryLayout<Memory>.alignment
    else { return nil }
    self.type = type
    unsafe self.read = read
  }

  /// - Precondition: `Value` is `type`.
  @inline(__always)
  func value<Value>(of text: JSONText) throws -> Value {
    precondition(Value.self == type)
    var memory = Memory(repeating: 0)
    return try unsafe value(of: text, in: &memory)
  }

  @inline(__always)
  private func value<Value>(
    of text: JSONText, in memory: UnsafeMutablePointer<Memory>
  ) throws -> Value {
    let place = UnsafeMutableRawPointer(memory)
    try unsafe read(text, place)
    defer { unsafe place.initializeMemory(as: Memory.self, to: Memory(repeating: 0)) }
    return unsafe place.assumingMemoryBound(to: Value.self).move()
  }
}
