extension RandomAccessCollection where Index == Int {
  /// The index of the first element for which `isBefore` is false; it must be true for all before
  /// that one, and for none behind it.
  func partitionPoint(_ isBefore: (Element) -> Bool) -> Int {
    var (low, high): (Int, Int) = (startIndex, endIndex)
    while low < high {
      let middle: Int = (low + high) / 2
      if isBefore(self[middle]) { low = middle + 1 } else { high = middle }
    }
    return low
  }
}
