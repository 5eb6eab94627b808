import AloftAtomics
import AloftEngine
import AloftLinks
import AloftLog
import AloftMembership
import AloftQueue
import AloftRegistry

/// Names that are registered on any node, on all nodes.
///
/// Each node sends the others its own names: all of them when a link comes up, then each change.
/// Names of others are in this node's registry as mailboxes of those nodes, so sending by such a
/// name is one look-up and one hop. The names of a node that is gone are removed. A name is unique
/// on its node; when two nodes have the same one, each keeps its own, and the others keep the one
/// that they received first until that is removed.
///
/// What a link has told is kept as long as the link, because it is told once. A link can outlive
/// its node's incarnation: the names are hidden until the node says that it has a new one.
///
/// There may be hundreds of thousands of names, and the program loop has to handle other nodes'
/// messages meanwhile: work on all names of a node is done in parts, with other work in between.
///
/// Used on the program loop, except for the observer's calls.
final class RemoteNames: @unchecked Sendable {
  // @unchecked: used on the program loop only.
  let names: Names
  unowned var node: NodeEndpoint!
  private var hasBegun = false
  private var isDetached = false
  /// Names that were registered before the node was admitted.
  private var early: [(Name, Target)] = []
  /// This node's names, with their targets.
  private var own = NameBook()
  /// The others' names, including those that several nodes have.
  private var others: [NodeID: NameBook] = [:]
  /// Nodes whose names are known, but not in the registry.
  private var hidden: Set<NodeID> = []
  /// Names that are being removed from the registry, or entered again, from a place on; with the
  /// prefix that they were entered with.
  private var reviews: [(id: NodeID, prefix: UInt8?, book: NameBook, place: Int)] = []
  /// What has to be sent to peers, by the link's number.
  private var outgoing: [UInt: Outgoing] = [:]
  /// What has come from other nodes, and had no time in its turn.
  private var backlogs: [NodeID: NameBacklog] = [:]
  private var onConflict: ((Name, NodeID) -> Void)?

  typealias Name = [UInt8]

  private struct Outgoing {
    var peer: LinkPeer
    /// Changes, in messages.
    var messages: [[UInt8]] = []
    /// The place from which on the peer doesn't have the present names yet; nil when it has all of
    /// them.
    var place: Int? = 0
    /// A job that continues it is scheduled.
    var isScheduled = false
  }

  fileprivate enum Change: UInt8 {
    /// `[ 1 ] [ mailbox 8 ] [ length 1 ] [ name ]`
    case came = 1
    /// The same: the name doesn't belong to that mailbox any more.
    case gone = 2
    /// `[ 3 ] [ mailbox 8 ] [ 0 ]`: the mailbox has ended, with all its names.
    case ended = 3
  }

  /// Bytes of one message.
  private static let messageBytes = 32 << 10
  /// Messages in a row, before other work is done.
  private static let messagesPerTurn = 4
  /// Names that are added or removed in a row: some milliseconds of work.
  private static let namesPerTurn = 1_000

  /// Nanoseconds from a turn's beginning after which received changes wait for the next one ...
  private static let stretch: UInt64 = 2_000_000
  /// ... which is asked after this number, so that a few changes never wait.
  private static let changesPerLook = 128

  /// - Throws: when another node of the runtime uses the names, and hasn't been stopped.
  init(_ names: Names, _ loop: EventLoop) throws(NodeError) {
    self.names = names
    if let observer = names.observer as? Observer {
      guard observer.names == nil else {
        throw NodeError("the runtime has a node: stop that one first, or create another runtime")
      }
      observer.names = self
    } else {
      names.observe(Observer(self, loop))
    }
    // Now, while there are no names of others to iterate over, and no messages to be read.
    unsafe names.forEachName { name, target in
      if target.isMailbox, !target.isRemote { early.append((unsafe Array(name), target)) }
      return true
    }
  }

  /// Another node may use the names from now on.
  func detach() {
    removeAll()
    hasBegun = false
    isDetached = true
    onConflict = nil
    guard let observer = names.observer as? Observer, observer.names === self else { return }
    observer.names = nil
  }

  // MARK: This node's

  /// The node was admitted: its names are sent from now on.
  func begin() {
    guard !hasBegun else { return }
    hasBegun = true
    register(early[...])
    early = []
  }

  private func register(_ found: ArraySlice<(Name, Target)>) {
    for (name, target) in found.prefix(Self.namesPerTurn) { registered(name, target) }
    let rest = found.dropFirst(Self.namesPerTurn)
    if !rest.isEmpty { later { $0.register(rest) } }
  }

  /// Continues when the loop has checked its sockets again: a job would run in the same turn.
  private func later(_ body: @escaping @Sendable (RemoteNames) -> Void) {
    let goOn: @Sendable () -> Void = { [weak self] in
      if let self, !isDetached { body(self) }
    }
    if node.loop.timers.start(afterMilliseconds: 1, goOn) == nil {
      node.loop.executeUnrefused(goOn)
    }
  }

  /// A name may have been registered here; its present target counts.
  fileprivate func registered(_ name: Name, _ target: Target) {
    guard hasBegun else { return early.append((name, target)) }
    guard target.isMailbox, !target.isRemote, find(name) == target,
      MailboxAdmission.isOpen(MailboxID(rawValue: target.rawValue))
    else { return }
    if let former = own[name] {
      if former == target.rawValue { return }
      own.remove(name)
    }
    own.insert(name, target.rawValue)
    sendToAll(.came, target.rawValue, name)
    reportConflicts(of: name)
  }

  func reportConflicts(to told: ((Name, NodeID) -> Void)?) {
    guard !isDetached else { return }
    onConflict = told
    reportConflicts(from: 0)
  }

  private func reportConflicts(from start: Int) {
    var place: Int = start
    for _ in 0..<Self.namesPerTurn {
      guard let (name, _, end) = own.next(from: place) else { return }
      reportConflicts(of: name)
      place = end
    }
    later { [place] in $0.reportConflicts(from: place) }
  }

  private func reportConflicts(of name: Name) {
    guard onConflict != nil else { return }
    for (id, held) in others where held[name] != nil && !hidden.contains(id) {
      onConflict?(name, id)
    }
  }

  fileprivate func unregistered(_ name: Name, _ target: Target) {
    guard hasBegun, own[name] == target.rawValue, find(name) != target else { return }
    own.remove(name)
    sendToAll(.gone, target.rawValue, name)
    takeOver(name)
  }

  fileprivate func ended(_ owner: Target) {
    guard hasBegun, own.name(of: owner.rawValue) != nil else { return }
    sendToAll(.ended, owner.rawValue, [])
    removeOwn(of: owner.rawValue)
  }

  private func removeOwn(of mailbox: UInt64) {
    for _ in 0..<Self.namesPerTurn {
      guard let name = own.name(of: mailbox) else { return }
      own.remove(name)
      takeOver(name)
    }
    later { $0.removeOwn(of: mailbox) }
  }

  private func find(_ name: Name) -> Target? {
    unsafe name.withUnsafeBytes { unsafe names.find(names.hashed($0)) }
  }

  // MARK: To the others

  /// Sends all names, after the changes that still wait for this link.
  func greet(_ peer: LinkPeer) {
    outgoing[peer.context, default: Outgoing(peer: peer)].place = 0
    goOn(peer)
  }

  func forget(_ peer: LinkPeer) { outgoing[peer.context] = nil }

  private func sendToAll(_ change: Change, _ mailbox: UInt64, _ name: Name) {
    for key in Array(outgoing.keys) {
      guard let peer = outgoing[key]?.peer else { continue }
      let size = 10 + name.count
      if outgoing[key]?.messages.last.map({ $0.count + size > Self.messageBytes }) ?? true {
        outgoing[key]?.messages.append([])
      }
      let last = (outgoing[key]?.messages.count ?? 1) - 1
      outgoing[key]?.messages[last].append(change, mailbox, name)
      goOn(peer)
    }
  }

  /// Sends what the stream has room for; `writable` calls it again.
  func goOn(_ peer: LinkPeer) {
    let key = peer.context
    guard outgoing[key]?.isScheduled == false else { return }
    var sent = 0
    // Changes first: they describe the present names, as do the messages that follow.
    while let message = outgoing[key]?.messages.first, sent < Self.messagesPerTurn {
      guard send(message, to: peer) else { return }
      outgoing[key]?.messages.removeFirst()
      sent += 1
    }
    while let place = outgoing[key]?.place, sent < Self.messagesPerTurn {
      let (message, end) = names(from: place)
      if !message.isEmpty, !send(message, to: peer) { return }
      outgoing[key]?.place = end
      sent += 1
    }
    guard sent == Self.messagesPerTurn, outgoing[key] != nil else { return }
    outgoing[key]?.isScheduled = true
    later {
      guard let peer = $0.outgoing[key]?.peer else { return }
      $0.outgoing[key]?.isScheduled = false
      $0.goOn(peer)
    }
  }

  private func send(_ message: [UInt8], to peer: LinkPeer) -> Bool {
    unsafe message.withUnsafeBytes {
      unsafe node.links.send(to: peer, stream: NodeStream.names, kind: NodeKind.names, $0)
    } == .accepted
  }

  /// A message with this node's names from a place on, and the next place; nil after the last one.
  private func names(from start: Int) -> (message: [UInt8], end: Int?) {
    var message: [UInt8] = []
    var place = start
    while let (name, mailbox, end) = own.next(from: place) {
      if message.count + 10 + name.count > Self.messageBytes { return (message, place) }
      message.append(.came, mailbox, name)
      place = end
    }
    return (message, nil)
  }

  // MARK: From the others

  func received(_ peer: LinkPeer, _ message: UnsafeRawBufferPointer) {
    let id = peer.id
    guard id.rawValue != 0, node.prefixes.life(of: id) == peer.life else { return }
    if backlogs[id] == nil {
      let done = unsafe apply(message, of: id)
      guard done < message.count else { return }
      backlogs[id, default: NameBacklog()].append(unsafe Array(message[done...]))
      return later { $0.catchUp(with: id) }
    }
    backlogs[id]?.append(unsafe Array(message))
    while backlogs[id]?.isOverfull == true { applyFirst(of: id) }
  }

  private func catchUp(with id: NodeID) {
    repeat { applyFirst(of: id) } while backlogs[id] != nil && hasTime
    if backlogs[id] != nil { later { $0.catchUp(with: id) } }
  }

  private func applyFirst(of id: NodeID) {
    guard let first = backlogs[id]?.first else { return }
    let done = unsafe first.withUnsafeBytes { unsafe apply($0, of: id) }
    backlogs[id]?.remove(bytes: done)
    if backlogs[id]?.first == nil { backlogs[id] = nil }
  }

  private var hasTime: Bool {
    node.loop.driver.now().saturatingMinus(node.loop.turnTime) < Self.stretch
  }

  /// Applies a message's changes as long as there is time; returns the number of their bytes. What
  /// follows a change that can't be read is skipped.
  private func apply(_ message: UnsafeRawBufferPointer, of id: NodeID) -> Int {
    var (at, changes) = (0, 0)
    while at + 10 <= message.count {
      changes += 1
      if changes % Self.changesPerLook == 0, !hasTime { return at }
      let length = unsafe Int(message[at + 9])
      guard let change = unsafe Change(rawValue: message[at]), at + 10 + length <= message.count
      else { break }
      let mailbox = unsafe UInt64(
        littleEndian: message.loadUnaligned(fromByteOffset: at + 1, as: UInt64.self))
      let name = unsafe Array(message[(at + 10)..<(at + 10 + length)])
      at += 10 + length
      guard MailboxID(rawValue: mailbox).node == 0 else { continue }
      switch change {
      case .came where length > 0: came(name, mailbox, of: id)
      case .gone where length > 0: gone(name, mailbox, of: id)
      case .ended: ended(mailbox, of: id)
      default: break
      }
    }
    return message.count
  }

  private func target(_ mailbox: UInt64, prefix: UInt8?) -> Target? {
    prefix.map { .mailbox(MailboxID(MailboxID(rawValue: mailbox), node: $0).rawValue) }
  }

  private func came(_ name: Name, _ mailbox: UInt64, of id: NodeID) {
    if let former = others[id]?[name] {
      if former == mailbox { return }
      gone(name, former, of: id)
    }
    others[id, default: NameBook()].insert(name, mailbox)
    if !hidden.contains(id) { enter(name, mailbox, of: id) }
  }

  private func enter(_ name: Name, _ mailbox: UInt64, of id: NodeID) {
    guard let target = target(mailbox, prefix: node.prefixes[id]) else { return }
    if let onConflict, own[name] != nil { onConflict(name, id) }
    // Another node has the name: this one is entered when that one is removed.
    unsafe name.withUnsafeBytes { bytes in
      unsafe try? names.registerRemote(names.hashed(bytes), target)
    }
  }

  private func gone(_ name: Name, _ mailbox: UInt64, of id: NodeID) {
    guard others[id]?[name] == mailbox else { return }
    others[id]?.remove(name)
    leave(name, mailbox, prefix: node.prefixes[id])
  }

  private func leave(_ name: Name, _ mailbox: UInt64, prefix: UInt8?) {
    guard let target = target(mailbox, prefix: prefix) else { return }
    unsafe name.withUnsafeBytes { bytes in
      unsafe names.unregisterRemote(names.hashed(bytes), target)
    }
    takeOver(name)
  }

  /// A mailbox of another node has ended.
  private func ended(_ mailbox: UInt64, of id: NodeID) {
    for _ in 0..<Self.namesPerTurn {
      guard let name = others[id]?.name(of: mailbox) else { return }
      gone(name, mailbox, of: id)
    }
    later { $0.ended(mailbox, of: id) }
  }

  /// A name was removed: if another node has it, too, it belongs to that one from now on.
  private func takeOver(_ name: Name) {
    for (id, held) in others where !hidden.contains(id) {
      if let mailbox = held[name] { return enter(name, mailbox, of: id) }
    }
  }

  /// Takes a node's names out of the registry, or enters them again.
  func setHidden(_ isHidden: Bool, _ id: NodeID) {
    guard hidden.contains(id) != isHidden else { return }
    hidden.formSymmetricDifference([id])
    review(others[id], of: id)
  }

  /// The link to a node has ended.
  func removeAll(of id: NodeID) {
    backlogs[id] = nil
    hidden.remove(id)
    review(others.removeValue(forKey: id), of: id)
  }

  private func review(_ book: NameBook?, of id: NodeID) {
    guard let book else { return }
    reviews.append((id, node.prefixes[id], book, 0))
    if reviews.count == 1 { reviewSome() }
  }

  private func reviewSome() {
    for _ in 0..<Self.namesPerTurn where !reviewOne() { return }
    later { $0.reviewSome() }
  }

  /// Brings the registry up to date for one name; returns whether there are more.
  private func reviewOne() -> Bool {
    guard let (id, prefix, book, place) = reviews.first else { return false }
    guard let (name, mailbox, end) = book.next(from: place) else {
      reviews.removeFirst()
      return !reviews.isEmpty
    }
    reviews[0].place = end
    // The present state counts: the node may have returned, and sent the same mailbox again.
    if !hidden.contains(id), prefix == node.prefixes[id], others[id]?[name] == mailbox {
      enter(name, mailbox, of: id)
    } else {
      leave(name, mailbox, prefix: prefix)
    }
    return true
  }

  func removeAll() {
    for id in Array(others.keys) { removeAll(of: id) }
    while reviewOne() {}
    outgoing = [:]
    backlogs = [:]
  }

  // MARK: Changes of the registry

  /// Any thread: passes changes of the registry to the program loop. The registry keeps one
  /// observer; of a runtime's nodes, which exist one after the other, it notifies the present one.
  private final class Observer: NamesObserver, @unchecked Sendable {
    // @unchecked: immutable except for this, which only the program loop uses.
    weak var names: RemoteNames?
    private let loop: EventLoop

    init(_ names: RemoteNames, _ loop: EventLoop) {
      self.names = names
      self.loop = loop
      super.init()
    }

    override func registered(_ name: NameKey, _ target: Target) {
      let bytes = name.bytes
      loop.executeUnrefused { [self] in names?.registered(bytes, target) }
    }

    override func unregistered(_ name: NameKey, _ target: Target) {
      let bytes = name.bytes
      loop.executeUnrefused { [self] in names?.unregistered(bytes, target) }
    }

    override func ended(_ owner: Target) {
      loop.executeUnrefused { [self] in names?.ended(owner) }
    }
  }
}

extension [UInt8] {
  fileprivate mutating func append(
    _ change: RemoteNames.Change, _ mailbox: UInt64, _ name: RemoteNames.Name
  ) {
    append(change.rawValue)
    unsafe Swift.withUnsafeBytes(of: mailbox.littleEndian) { unsafe append(contentsOf: $0) }
    append(UInt8(name.count))
    append(contentsOf: name)
  }
}
