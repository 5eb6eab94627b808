import AloftLog
import AloftMembership
import Glibc
import Testing

/// The log's files on real file systems, with direct writes and without.
@Suite(.serialized) struct DirectWriteTests {
  /// ramfs refuses O_DIRECT. Where it can't be mounted, both cases use the same file system.
  @Test("Entries of many sizes are read back from several files", arguments: [false, true])
  func readBack(onRamfs: Bool) throws {
    let world: RaftWorld = try RaftWorld()
    let directory: String = world.directory(1)
    mkdir(directory, 0o700)
    let isMounted: Bool = onRamfs && mount("ramfs", directory, "ramfs", 0, "mode=0700") == 0
    defer { if isMounted { umount2(directory, Int32(MNT_DETACH)) } }
    let one = try world.start(1, bootstraps: true) { $0.segmentBytes = 2 << 20 }
    // A mebibyte is too much for a direct write, so plain ones come in between.
    let sizes: [Int] = [70_000, 1, 4_032, 5_000, 1 << 20, 9, 300_000, 1 << 20, 70_000, 2, 3]
    let entries: [[UInt8]] = sizes.enumerated().map { Array(repeating: UInt8($0 + 1), count: $1) }
    for entry in entries { try #require(try world.commits { $0.propose(entry, token: $1) }) }
    let file: Int32 = open("\(directory)/log-2", O_RDONLY | O_CLOEXEC | __O_DIRECT)
    if file >= 0 { close(file) }
    let running: Int = size(of: "\(directory)/log-2")
    try world.stop(1)
    #expect((running > size(of: "\(directory)/log-2")) == (file >= 0))
    try world.start(1)
    try #require(world.until { one.isSelf || one.ended != nil })
    try world.on {
      let isSame: Bool = one.applied.sorted { $0.key < $1.key }.map(\.value) == entries
      #expect(one.ended == nil && isSame)
    }
    try world.stop(1)
    if isMounted { umount2(directory, Int32(MNT_DETACH)) }
    try world.finish()
  }

  private func size(of path: String) -> Int {
    var status = stat()
    #expect(stat(path, &status) == 0)
    return Int(status.st_size)
  }
}
