internal import AloftAtomics

#if ALOFT_PUBLIC_TASK_API
  /// Swift has no public call that names a task's parent.
  enum TaskLineage {
    static var current: [UInt]? { nil }
  }
#else
  /// Swift's runtime exports this for debuggers, which find a task's parent by it.
  @_silgen_name("_swift_concurrency_debug_asyncTaskSize")
  private let taskBytes: Int

  /// A task, its parent, and so on. A parent outlives its children, and never changes.
  enum TaskLineage {
    /// A job's flags follow its object's header and two words of the scheduler.
    private static let flagsOffset: Int = 4 * MemoryLayout<UInt>.size
    private static let isChildFlag: UInt32 = 1 << 24

    /// The calling task's, as addresses that are only to be compared. Nil if it isn't known.
    static var current: [UInt]? {
      var lineage: [UInt] = []
      var address: UInt = CurrentTask.address
      while let task = unsafe UnsafeRawPointer(bitPattern: address) {
        lineage.append(address)
        let flags: UInt32 = unsafe task.load(fromByteOffset: flagsOffset, as: UInt32.self)
        guard flags & isChildFlag != 0 else { return lineage }
        address = unsafe task.load(fromByteOffset: taskBytes, as: UInt.self)
      }
      return nil
    }
  }
#endif
