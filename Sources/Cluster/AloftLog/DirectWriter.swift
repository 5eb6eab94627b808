import AloftRaft
import AloftSystem

/// Writes blocks past the page cache, and waits until they are on disk. For one thread.
@safe
final class DirectWriter {
  enum Outcome {
    case written
    /// A plain write has to take its place. Any part of the blocks may have been written.
    case declined
    /// `errno` has the reason.
    case failed
  }

  /// A larger batch finds no zeros, and would only be copied here instead of in the kernel.
  private static let recordBytesMax: Int = 128 << 10
  /// With the zeros. Only the pages that were used are resident.
  private static let bytesMax: Int = 1 << 20

  private let buffer: UnsafeMutableRawPointer = .allocate(
    byteCount: DirectWriter.bytesMax, alignment: BlockLayout().blockBytes)
  private var opened: (name: String, descriptor: Int32)?
  /// The file system has no direct writes, or none with this alignment.
  private var isRefused: Bool = false

  deinit {
    close()
    unsafe buffer.deallocate()
  }

  /// Releases the file, which would otherwise keep its space after a removal.
  func close() {
    if let opened { _ = Glibc.close(opened.descriptor) }
    opened = nil
  }

  /// Writes to an existing file, of which all earlier writes are on disk.
  func write(_ blocks: BlockWrite, to name: String, in directory: Int32) -> Outcome {
    guard !isRefused, blocks.records.count <= Self.recordBytesMax, blocks.length <= Self.bytesMax,
      let file: Int32 = open(name, in: directory)
    else { return .declined }
    let used: Int = blocks.kept.count + blocks.records.count
    precondition(used <= blocks.length, "the records exceed their blocks")
    unsafe memcpy(buffer, blocks.kept, blocks.kept.count)
    unsafe memcpy(buffer + blocks.kept.count, blocks.records, blocks.records.count)
    unsafe memset(buffer + used, 0, blocks.length - used)
    let count: Int = unsafe pwrite(file, buffer, blocks.length, off_t(blocks.offset))
    if count >= 0 { return count == blocks.length ? .written : .declined }
    switch errno {
    case EINVAL, EOPNOTSUPP: isRefused = true
    // The records alone may fit where the zeros don't.
    case ENOSPC, EDQUOT, EFBIG, ENOMEM, EINTR: break
    default: return .failed
    }
    return .declined
  }

  private func open(_ name: String, in directory: Int32) -> Int32? {
    if let opened, opened.name == name { return opened.descriptor }
    close()
    let flags: Int32 = O_WRONLY | __O_DIRECT | O_DSYNC | O_CLOEXEC | O_NOFOLLOW
    let descriptor: Int32 = unsafe openat(directory, name, flags)
    guard descriptor >= 0 else {
      isRefused = errno == EINVAL || errno == EOPNOTSUPP
      return nil
    }
    opened = (name, descriptor)
    return descriptor
  }
}
