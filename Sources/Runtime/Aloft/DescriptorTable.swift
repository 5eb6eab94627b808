internal import AloftUV

/// Identifies a table of file descriptors: that of the process, or the private one of a loop.
package struct DescriptorTable: Equatable, Sendable {
  private let address: UInt

  /// The table of the calling thread.
  package static var current: DescriptorTable { .init(address: currentDescriptorTable()) }
}
