import AloftMembership
import AloftSystem

extension NodeStore {
  /// Whether no node has begun a log in this directory, or learned of another node.
  package static func isUnused(_ directory: String) -> Bool {
    unsafe FileBytes.names(in: logDirectory(in: directory)).isEmpty
      && access("\(directory)/\(contactsFile)", F_OK) != 0
  }

  /// Prepares a directory so that the next node that starts with it founds an empty cluster.
  ///
  /// It gets the identity of a founder that hasn't reached its first entry, which that entry
  /// replaces. So the permission to found is used once, and is lost with the disk.
  package static func initializeCluster(in directory: String) throws(NodeError) {
    let isMissing: Bool = unsafe access(directory, F_OK) != 0
    let store: NodeStore = try NodeStore(directory)
    defer { store.close() }
    if let former: NodeIdentity = try store.read() {
      throw NodeError(
        former.incarnation.rawValue == 0
          ? "\(directory) is prepared already, and was left as it is: start a node with it"
          : "\(directory) belongs to a cluster, and was left as it is: start its node, or name "
            + "another directory for a new cluster")
    }
    try NestedData.check(directory)
    try store.write(
      NodeIdentity(
        cluster: UInt64.random(in: 1...UInt64.max) | 1, id: NodeID(rawValue: 1),
        incarnation: Incarnation(rawValue: 0)))
    let parent: String = directory + "/.."
    var owner: stat = stat()
    unsafe stat(isMissing ? parent : directory, &owner)
    FileBytes.give(isMissing ? directory : "\(directory)/\(identityFile)", to: owner)
    guard !isMissing || SmallFile.syncName(of: directory) else {
      throw SmallFile.error("\(directory) can't be written to", "check its disk")
    }
  }
}
