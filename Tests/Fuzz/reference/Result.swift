import Reference

extension reference_result {
  var errorName: String? { error.map { String(cString: $0) } }

  /// Whether the parser has read what ours has.
  func agrees(with ours: [UInt8]) -> Bool {
    UnsafeBufferPointer(start: transcript, count: transcript_length).elementsEqual(ours)
  }
}
