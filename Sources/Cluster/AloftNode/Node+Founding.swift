internal import AloftLog

extension Node {
  /// Prepares a data directory, so that the node that joins with it founds a new cluster, whatever
  /// its ``NodeOptions/seeds`` and ``NodeOptions/founding`` are. All others join that one, with
  /// empty directories. `aloft-node init` does the same.
  ///
  /// A node that other machines can reach founds no cluster in an empty directory, because it may
  /// have lost its disk. So call this once for a cluster, when an operator asks for it, and never
  /// at each start.
  ///
  /// Blocks until it is on the disk, so don't call it on an event loop.
  /// - Parameter directory: created if it is missing. If root calls this, the files belong to the
  ///   owner of the directory, or to that of its parent if it was missing.
  /// - Throws: ``NodeFailure`` when the directory has a node's data, is prepared already, or can't
  ///   be written to. Nothing is ever overwritten.
  public static func initializeCluster(in directory: String) throws {
    do throws(NodeError) {
      try NodeStore.initializeCluster(in: directory)
    } catch {
      throw NodeFailure(error.description)
    }
  }
}
