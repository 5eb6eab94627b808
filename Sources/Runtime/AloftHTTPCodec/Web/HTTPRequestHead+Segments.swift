extension HTTPRequestHead {
  /// Returns the path from one of its segments on, as it was sent. The first segment is number 0.
  package func path(fromSegment position: Int) -> ArraySlice<UInt8> {
    var (start, slashes): (Int, Int) = (pathRange.lowerBound, 0)
    while start < pathRange.upperBound, slashes <= position {
      if fields.bytes[start] == UInt8(ascii: "/") { slashes += 1 }
      start += 1
    }
    return fields.bytes[start..<pathRange.upperBound]
  }

  /// Returns one segment of the path, as it was sent.
  package func pathSegment(at position: Int) -> ArraySlice<UInt8> {
    path(fromSegment: position).prefix { $0 != UInt8(ascii: "/") }
  }
}
