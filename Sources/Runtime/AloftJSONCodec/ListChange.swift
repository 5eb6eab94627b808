internal import AloftAtomics

/// How an array differs from an earlier copy: in all but some elements at its two ends.
struct ListChange {
  /// The numbers of elements that it shares with the copy, at its beginning and at its end.
  let head: Int
  let tail: Int
  /// An array of those between them.
  let middle: any Encodable
}

/// An array that can be compared with an earlier copy without `==`, which may leave properties out.
protocol JSONList {
  /// - Parameter former: of the same type.
  func change(since former: Any) -> ListChange
}

extension Array: JSONList where Element: Encodable {
  /// While the copy lives, a change to a string or a collection in an element gives that new
  /// storage. So the same bytes in memory mean the same element.
  func change(since former: Any) -> ListChange {
    guard let former = former as? Self else { preconditionFailure("the lists' types differ") }
    let (size, stride) = (MemoryLayout<Element>.size, MemoryLayout<Element>.stride)
    let shared: Int = Swift.min(count, former.count)
    var (head, tail): (Int, Int) = (0, 0)
    unsafe withUnsafeBytes { new in
      unsafe former.withUnsafeBytes { old in
        func isSame(_ own: Int, _ other: Int) -> Bool {
          unsafe UnsafeRawBufferPointer(rebasing: new[(own * stride)...].prefix(size))
            .isSame(as: UnsafeRawBufferPointer(rebasing: old[(other * stride)...].prefix(size)))
        }
        while head < shared, isSame(head, head) { head += 1 }
        while head + tail < shared, isSame(count - 1 - tail, former.count - 1 - tail) { tail += 1 }
      }
    }
    return ListChange(head: head, tail: tail, middle: Self(self[head..<count - tail]))
  }
}
