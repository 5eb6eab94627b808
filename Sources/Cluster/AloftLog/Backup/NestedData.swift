import AloftSystem

/// Data of another node above or below a data directory. A cluster that is founded there would be
/// empty and ready, while the sessions that it should have lie next to it.
package enum NestedData {
  /// How far down it looks, and at how many names of each folder.
  private static let depthMax: Int = 3
  private static let namesMax: Int = 64

  /// - Throws: if a cluster must not be founded in this directory.
  package static func check(_ directory: String) throws(NodeError) {
    guard let other: String = above(directory) ?? below(directory, depth: depthMax) else { return }
    throw NodeError(
      "\(directory) belongs to no cluster, but \(other) has a node's data, so no empty cluster is "
        + "founded: name \(other) as the data directory, or one that is neither above nor below it")
  }

  private static func hasData(_ path: String) -> Bool {
    unsafe access("\(NodeStore.logDirectory(in: path))/\(MemberFile.name)", F_OK) == 0
  }

  private static func above(_ directory: String) -> String? {
    guard let resolved = unsafe realpath(directory, nil) else { return nil }
    defer { unsafe free(resolved) }
    var path: String = unsafe String(cString: resolved)
    while path != "/" {
      path = FileBytes.folder(of: path)
      if hasData(path) { return path }
    }
    return nil
  }

  private static func below(_ directory: String, depth: Int) -> String? {
    guard depth > 0 else { return nil }
    // Hidden folders include the snapshots that some file servers show in each directory.
    for name in FileBytes.names(in: directory).filter({ !$0.hasPrefix(".") }).prefix(namesMax) {
      let path: String = "\(directory)/\(name)"
      if let found: String = hasData(path) ? path : below(path, depth: depth - 1) { return found }
    }
    return nil
  }
}
