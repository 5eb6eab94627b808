import CAloftRaft

/// A snapshot for ``RaftLog``, in the memory from which the log writes it.
@safe
final class RaftImage: LogImage {
  private let log: RaftLog
  private let index: UInt64
  private var image: OpaquePointer?

  /// - Parameter expected: its approximate size in bytes.
  init(_ log: RaftLog, index: UInt64, expected: Int) {
    (self.log, self.index) = (log, index)
    unsafe image = aloft__raft_image_begin(expected)
  }

  deinit {
    if let image = unsafe image { unsafe aloft__raft_image_drop(image) }
  }

  /// If there is no memory for it, the snapshot is dropped.
  func append(_ bytes: UnsafeRawBufferPointer) {
    guard let image = unsafe image else { return }
    if unsafe aloft__raft_image_add(image, bytes.baseAddress, bytes.count) { return }
    unsafe aloft__raft_image_drop(image)
    unsafe self.image = nil
  }

  func finish() {
    defer { unsafe image = nil }
    unsafe log.giveSnapshot(index: index, image)
  }
}
