package import AloftMembership
import AloftSystem
import CAloftSystem

/// A node's data directory: the node's identity and the others' addresses in small files, and the
/// log in a folder beside them. Only one process uses it at a time.
package final class NodeStore: @unchecked Sendable {
  // @unchecked: the loop has `identity` and `forms`; the disk thread writes files, and closes last.
  let directory: String
  package var logDirectory: String { Self.logDirectory(in: directory) }
  package static func logDirectory(in directory: String) -> String { directory + "/log" }
  /// The newest form of the directory's contents; see `Forms`.
  private var forms = Forms.first
  private var identity: NodeIdentity?
  private let contacts: LateFile
  private let name: LateFile
  private var lock: Int32 = -1

  static let identityFile = "identity"
  static let contactsFile = "contacts"
  private static let nameFile = "name"
  private static let displacedFile = "displaced"
  private static let departedFile = "departed"
  /// The file that names the origin of the state with which the node's cluster began.
  static let restoredFile = "restored"
  /// The folder that exists while a state is being written into the directory.
  static let unfinishedFolder = "restoring"
  /// "aloftnd1", and "aloftnd2" with a format version above 1.
  private static let magic: [UInt64] = [0x31_64_6e_74_66_6f_6c_61, 0x32_64_6e_74_66_6f_6c_61]

  /// Creates the directory if it is missing, and locks it.
  package init(_ directory: String) throws(NodeError) {
    self.directory = directory
    contacts = LateFile(Self.contactsFile, in: directory)
    name = LateFile(Self.nameFile, in: directory)
    guard !directory.isEmpty else { throw NodeError("a node needs a data directory") }
    if unsafe mkdir(directory, 0o700) != 0 && errno != EEXIST {
      throw SmallFile.error(
        "the data directory \(directory) can't be created", "create its parent, or name another")
    }
    var status = stat()
    guard unsafe stat(directory, &status) == 0, status.st_mode & S_IFMT == S_IFDIR else {
      throw NodeError("\(directory) is no directory: name another one for the node's data")
    }
    guard unsafe access(directory, R_OK | W_OK | X_OK) == 0 else {
      throw SmallFile.error(
        "the data directory \(directory) can't be used", "give its owner all permissions")
    }
    lock = unsafe open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
    // Some file systems can't lock directories; the log has a lock of its own.
    if lock >= 0, aloft__file_lock(lock) != 0, errno == EWOULDBLOCK {
      throw NodeError(
        "the data directory \(directory) is in use by another node: stop that one, or name another"
          + " directory")
    }
  }

  deinit { close() }

  /// Writes what has to be written, and releases the directory.
  package func close() {
    contacts.finish()
    name.finish()
    if lock >= 0 { aloft__file_close_locked(lock) }
    lock = -1
  }

  /// Checks that a new node's log fits on this disk, including the reserve.
  package func checkRoom(_ reserve: UInt64) throws(NodeError) {
    var disk = statvfs()
    guard unsafe statvfs(directory, &disk) == 0 else { return }
    let room = UInt64(disk.f_bavail) * UInt64(disk.f_frsize)
    guard room < reserve else { return }
    throw NodeError(
      "the disk of \(directory) has \(room >> 20) MiB left, but a new node needs \(reserve >> 20): "
        + "make room, or name a directory on another disk")
  }

  /// The node's last identity; nil when it has never been admitted.
  package func read() throws(NodeError) -> NodeIdentity? {
    guard unsafe access("\(directory)/\(Self.unfinishedFolder)", F_OK) != 0 else {
      throw NodeError(
        "the restore into \(directory) was interrupted: run it again, or empty the directory")
    }
    if try SmallFile.read(Self.displacedFile, in: directory, most: 1) != nil {
      throw NodeError(
        "\(directory) belongs to a second cluster, which this node founded while another one had "
          + "it as a member: move it aside and start the node with a seed of that cluster, "
          + "or remove the file \(Self.displacedFile) from it to continue with the second one")
    }
    if try SmallFile.read(Self.departedFile, in: directory, most: 1) != nil {
      throw NodeError(
        "the node of \(directory) has left its cluster for good: move it aside, and it "
          + "joins as a new node. If it was the last one, `aloft-node recover` saves the sessions")
    }
    guard let bytes = try SmallFile.read(Self.identityFile, in: directory, most: 64) else {
      if unsafe access("\(logDirectory)/\(MemberFile.name)", F_OK) == 0 {
        throw NodeError(
          "\(directory) has a log, but the file \(Self.identityFile) with the node's identity is "
            + "missing: restore it, or move the directory aside, and the node joins as a new one. "
            + "If the others are lost, `aloft-node recover` saves its sessions"
        )
      }
      return nil
    }
    identity = try decode(bytes)
    return identity
  }

  private func decode(_ bytes: [UInt8]) throws(NodeError) -> NodeIdentity {
    let words = (0..<bytes.count / 8).map { (index: Int) -> UInt64 in
      var word: UInt64 = 0
      for byte in bytes[(index * 8)...].prefix(8).reversed() { word = word << 8 | UInt64(byte) }
      return word
    }
    guard bytes.count == 40 || bytes.count == 48, words[0] == Self.magic[words.count - 5],
      words[words.count - 1] == Self.sum(words), let id = UInt8(exactly: words[2])
    else {
      throw NodeError(
        "\(directory)/\(Self.identityFile) is broken: move the directory aside, and the node "
          + "joins as a new one. If the others are lost, `aloft-node recover` saves its sessions")
    }
    if words.count == 6 { forms = UInt8(clamping: words[4]) }
    guard forms <= Forms.newest else {
      throw NodeError(
        "\(directory) was written by a later version, and this one can't read it: run that "
          + "version, or a later one")
    }
    return NodeIdentity(
      cluster: words[1], id: NodeID(rawValue: id), incarnation: Incarnation(rawValue: words[3]))
  }

  /// The identity is on the disk when this returns.
  package func write(_ identity: NodeIdentity) throws(NodeError) {
    self.identity = identity
    try write(identityBytes: encoded(identity))
  }

  /// Any thread: writes the result of `note`, which is on the disk when this returns.
  package func write(identityBytes bytes: [UInt8]) throws(NodeError) {
    try SmallFile.write(bytes, to: Self.identityFile, in: directory)
  }

  /// The node has this identity from now on. Returns the bytes to be written; nil if it had it.
  package func note(_ identity: NodeIdentity) -> [UInt8]? {
    guard identity != self.identity else { return nil }
    self.identity = identity
    return encoded(identity)
  }

  /// The same for the form of the directory's contents.
  package func note(forms: UInt8) -> [UInt8]? {
    guard forms > self.forms, let identity else { return nil }
    self.forms = forms
    return encoded(identity)
  }

  private func encoded(_ identity: NodeIdentity) -> [UInt8] {
    var words = [
      Self.magic[forms == Forms.first ? 0 : 1], identity.cluster, UInt64(identity.id.rawValue),
      identity.incarnation.rawValue,
    ]
    if forms > Forms.first { words.append(UInt64(forms)) }
    words.append(0)
    words[words.count - 1] = Self.sum(words)
    return words.flatMap { word in (0..<8).map { UInt8(truncatingIfNeeded: word >> (8 * $0)) } }
  }

  /// The directory's contents have this form from now on.
  package func write(forms: UInt8) throws(NodeError) {
    if let bytes: [UInt8] = note(forms: forms) { try write(identityBytes: bytes) }
  }

  /// The node has founded its cluster with the state of another one.
  package var isRestored: Bool { unsafe access("\(directory)/\(Self.restoredFile)", F_OK) == 0 }

  /// A node that was its cluster's only member, and has lost its log, can't get it from another
  /// node. Nor can one that was to found a cluster with a state that doesn't exist any more.
  package func checkLog(_ former: NodeIdentity) throws(NodeError) {
    guard former.incarnation.rawValue != 0 || isRestored,
      FileBytes.names(in: logDirectory).isEmpty
    else { return }
    throw NodeError(
      "\(logDirectory) is missing or empty, and this node knows no other node that has its "
        + "contents: if it is on another disk, mount that. If it is lost, move \(directory) "
        + "aside, and restore a backup (`aloft-node restore`), or start from scratch. If there are "
        + "other nodes, name one as a seed"
    )
  }

  /// The name with which the node was last a member; nil if the directory doesn't have it.
  private var knownName: String? {
    let bytes = (try? SmallFile.read(Self.nameFile, in: directory, most: 64)) ?? nil
    return bytes.flatMap { $0.isEmpty ? nil : String(validating: $0, as: UTF8.self) }
  }

  /// Checks that the node has kept its name: the cluster admits it with that one only.
  package func check(name: String) throws(NodeError) {
    guard let identity, identity.incarnation.rawValue != 0, let known = knownName, known != name
    else { return }
    throw NodeError(
      "\(directory) belongs to the node \(known): give this one that name, or another directory, "
        + "with which it joins as a new node")
  }

  /// Returns at once, and writes soon.
  package func write(name: String) {
    if knownName != name { self.name.write(Array(name.utf8)) }
  }

  /// Makes the next start fail with the message that it would continue a second cluster.
  package func markDisplaced() throws(NodeError) {
    try SmallFile.write([UInt8(ascii: "\n")], to: Self.displacedFile, in: directory)
  }

  /// Makes the next start fail with the message that the node has left.
  package func markDeparted() throws(NodeError) {
    try SmallFile.write([UInt8(ascii: "\n")], to: Self.departedFile, in: directory)
  }

  /// The last known addresses of the others, one a line. Only a hint, so a missing or malformed
  /// file counts as empty.
  package func readContacts() -> [Contact] {
    // 254 members with addresses of at most 128 bytes need less.
    let bytes = try? SmallFile.read(Self.contactsFile, in: directory, most: 64 << 10)
    let text = String(decoding: bytes ?? [], as: UTF8.self)
    return text.split(separator: "\n").compactMap { line in
      let words = line.split(separator: " ", maxSplits: 2)
      guard words.count == 3, let id = UInt8(words[0]), let incarnation = UInt64(words[1]) else {
        return nil
      }
      return Contact(
        id: NodeID(rawValue: id), incarnation: Incarnation(rawValue: incarnation),
        address: String(words[2]))
    }
  }

  /// Returns at once, and writes soon.
  package func write(_ contacts: [Contact]) {
    let text = contacts.map { "\($0.id.rawValue) \($0.incarnation.rawValue) \($0.address)\n" }
      .joined()
    self.contacts.write(Array(text.utf8))
  }

  /// FNV-1a of all words but the last one (Fowler, Noll, Vo), to detect an incomplete or foreign
  /// file.
  private static func sum(_ words: [UInt64]) -> UInt64 {
    var sum: UInt64 = 0xcbf2_9ce4_8422_2325
    for word in words.dropLast() {
      for byte in 0..<8 {
        sum ^= word >> UInt64(8 * byte) & 0xff
        sum &*= 0x0000_0100_0000_01b3
      }
    }
    return sum
  }
}
