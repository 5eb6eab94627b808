extension Span where Element == Int {
  /// The memory of the numbers, eight bytes for each: `[1, 2].span.bytes` are sixteen. In a program
  /// about messages that is a mistake more often than not, so the compiler warns of it. Code that
  /// means it takes an array of `Int64`.
  @available(
    *, deprecated,
    message: "eight bytes for each number: send the array itself, as [UInt8]; or write [Int64]"
  )
  public var bytes: RawSpan {
    @_lifetime(copy self)
    get { memory(of: self) }
  }
}

/// What `Span.bytes` is for each other type.
@_lifetime(copy span)
private func memory<Element: BitwiseCopyable>(of span: Span<Element>) -> RawSpan {
  unsafe span.bytes
}
