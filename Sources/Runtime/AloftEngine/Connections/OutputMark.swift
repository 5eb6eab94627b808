/// A moment in a loop's output, by which a writer finds out whether others have written since.
package struct OutputMark {
  private var batch: UInt32 = 0

  /// The moment before the loop's first output.
  package init() {}

  /// On the loop: the present moment.
  package init(of loop: EventLoop) { batch = unsafe loop.hot.pointee.batchNumber }

  /// On the loop: whether the connection has had output in a later batch than that of the mark.
  package func isFollowedByOutput(of id: ConnectionID, on loop: EventLoop) -> Bool {
    guard let last: UInt32 = unsafe loop.find(id)?.pointee.batch else { return false }
    return last != ConnectionState.noBatch && Int32(bitPattern: last &- batch) > 0
  }
}
