import AloftAtomics
import AloftC
import AloftCluster
import AloftEngine
import AloftLog
public import CAloft

// `aloft_node.h` is the manual of all of these.

@c @implementation
public func aloft_node_backup(
  _ node: OpaquePointer!, _ path: UnsafePointer<CChar>!, _ done: aloft_backup_done!,
  _ context: UnsafeMutableRawPointer!
) -> Int32 {
  unsafe ClusterHandle.with(node) { handle in
    let path = unsafe try givenText(path, "path")
    try handle.request { node, promise in
      BackupJob.start(node, to: path) { promise.complete($0.mapError(\.asAloftError)) }
    } receive: {
      unsafe report($0, to: done, context)
    }
  }
}

@c @implementation
public func aloft_node_init_cluster(_ directory: UnsafePointer<CChar>!) -> Int32 {
  completing {
    let directory: String = unsafe try givenText(directory, "directory")
    try EventLoop.checkMayBlock()
    try NodeStore.initializeCluster(in: directory)
  }
}

@c @implementation
public func aloft_node_restore(
  _ path: UnsafePointer<CChar>!, _ directory: UnsafePointer<CChar>!,
  _ backup: UnsafeMutablePointer<aloft_backup>!
) -> Int32 {
  completing {
    let path = unsafe try givenText(path, "path")
    let directory = unsafe try givenText(directory, "directory")
    // It waits for disks.
    try EventLoop.checkMayBlock()
    let state = try Restoring.restore(path, into: directory)
    if unsafe backup != nil { unsafe try write(aloft_backup(state), to: backup) }
  }
}

@c @implementation
public func aloft_node_recover(
  _ directories: UnsafePointer<UnsafePointer<CChar>?>!, _ count: UInt32,
  _ into: UnsafePointer<CChar>!, _ backup: UnsafeMutablePointer<aloft_backup>!
) -> Int32 {
  completing {
    guard let directories = unsafe directories, count > 0 else {
      throw AloftError.null("directories")
    }
    let into = unsafe try givenText(into, "into")
    let survivors = try (0..<Int(count)).map {
      unsafe try givenText(directories[$0], "directories")
    }
    try EventLoop.checkMayBlock()
    let state = try Restoring.recover(survivors, into: into)
    guard unsafe backup != nil else { return }
    var told = aloft_backup(state.restored)
    told.taken = UInt32(survivors.firstIndex(of: state.taken) ?? 0)
    told.faults = UInt32(state.faults.count)
    unsafe try write(told, to: backup)
  }
}

extension aloft_backup {
  fileprivate init(_ state: RestoredState) {
    self.init()
    (cluster, index) = (state.former, state.index)
    (sessions, time_ms) = (state.sessions, state.time)
  }

  fileprivate init(_ summary: BackupSummary) {
    self.init()
    (cluster, index) = (summary.head.cluster, summary.head.index)
    (sessions, time_ms) = (summary.sessions, summary.head.time)
  }
}

private func report(
  _ result: Result<BackupSummary, AloftError>, to done: aloft_backup_done?,
  _ context: UnsafeMutableRawPointer?
) {
  switch result {
  case .success(let summary):
    var backup = aloft_backup(summary)
    backup.struct_size = MemoryLayout<aloft_backup>.size
    unsafe done?(Int32(ALOFT_OK), &backup, context)
  case .failure(let failure): unsafe done?(Int32(failure.report()), nil, context)
  }
}
