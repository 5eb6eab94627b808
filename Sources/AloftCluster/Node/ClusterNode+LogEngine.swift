import AloftEngine
import AloftLog
import AloftMembership
import AloftSystem

/// Which engine keeps a node's log: the one that is named, or that of the directory, or that of the
/// cluster which the node joins.
extension ClusterNode {
  /// Opens the log. If nothing here decides its engine, the leader's first message does.
  func openLog(_ logOptions: RaftLogOptions) {
    if logOptions.bootstraps, core.isRestored {
      FoundingDirectory.settleEngine(options.logEngineInUse, in: options.data)
    }
    let hasDirectory: Bool = unsafe access(logOptions.directory, F_OK) == 0
    var file = stat()
    let hasFile: Bool = unsafe stat("\(logOptions.directory)/\(MemberFile.name)", &file) == 0
    // Either engine says what to do about a disk that isn't mounted.
    let isEmptied: Bool = logOptions.returns && hasDirectory && !hasFile
    if options.isLogEngineChosen || logOptions.bootstraps || file.st_size > 0 || isEmptied {
      openLog(logOptions, options.logEngineInUse)
    } else {
      awaitedLog = logOptions
    }
  }

  /// A message of the cluster's log has arrived before this node has one.
  func openAwaitedLog(firstByte: UInt8?) {
    guard !isStopped, let logOptions = awaitedLog, let engine = LogEngine(ofMessage: firstByte)
    else { return }
    awaitedLog = nil
    guard LogEngine.available.contains(engine) else {
      return handle(
        .logEnded(
          reason: "the cluster keeps its log with the engine \(engine.rawValue), which this build "
            + "lacks: run a build that has it, or convert the logs of all nodes of the cluster "
            + "(aloft-node convert-log)"))
    }
    loop.activity.during(LoopCall(.nodeStart)) { openLog(logOptions, engine) }
  }

  private func openLog(_ logOptions: RaftLogOptions, _ engine: LogEngine) {
    do throws(RaftLogError) {
      log = try options.simulation?.openLog(logOptions, on: loop, client: self)
      if log == nil { log = try engine.open(logOptions, on: loop, client: self) }
      watchSpace()
    } catch {
      handle(.logEnded(reason: error.message))
    }
  }
}
