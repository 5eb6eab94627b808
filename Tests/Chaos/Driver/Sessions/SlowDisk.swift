import BenchSupport
import Foundation

/// Makes the syncs of one node's process slow, through `Tests/Chaos/faults/slow_disk.c`.
struct SlowDisk {
  private let file: String
  /// What runs a program with this disk. Syncs through io_uring would pass the library by.
  let prefix: [String]

  init(file: String, tools: String) throws {
    self.file = file
    prefix = [
      "/usr/bin/env", "LD_PRELOAD=\(tools)/slow-disk.so", "ALOFT_SLOW_DISK=\(file)",
      "UV_USE_IO_URING=0",
    ]
    try delay(milliseconds: 0)
  }

  /// The file is changed in place, because the process has it mapped.
  func delay(milliseconds: UInt32) throws {
    let descriptor: Int32 = open(file, O_WRONLY | O_CREAT, 0o600)
    guard descriptor >= 0 else { throw BenchError("can't open \(file): errno \(errno)") }
    defer { close(descriptor) }
    let written: Int = withUnsafeBytes(of: milliseconds) {
      write(descriptor, $0.baseAddress, $0.count)
    }
    guard written == 4 else { throw BenchError("can't write \(file): errno \(errno)") }
  }
}
