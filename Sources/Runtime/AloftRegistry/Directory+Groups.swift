import AloftAtomics

/// Groups, and who watches what.
extension Directory {
  func join(_ key: NameKey, _ member: Target) throws(AloftError) {
    if member.loop != nil, !isAlive(member) {
      throw AloftError(.ownerEnded, holder: member, "\(member) has ended, or never existed")
    }
    if enter(group: key, member) { try bind(groups, key.hash, member) }
  }

  /// The first half of `join`: false when it was a member already.
  func enter(group key: NameKey, _ member: Target) -> Bool {
    while true {
      guard let found = groups.find(key) else {
        let record = RegistryRecord(member: member)
        if groups.insert(key, record.target) == nil { return true }
        record.free()
        continue
      }
      switch join(RegistryRecord(found), member, Kind.group) {
      case .same: return false
      case .sealed: finish(RegistryRecord(found), groups, hash: key.hash)
      case .done, .held, .absent: return true
      }
    }
  }

  func leave(_ key: NameKey, _ member: Target) throws(AloftError) {
    while true {
      guard let found = groups.find(key) else { throw unknown(groups, key) }
      let record = RegistryRecord(found)
      switch leave(record, member, Kind.group) {
      case .sealed: finish(record, groups, hash: key.hash)
      case .done:
        unbind(Kind.group, key.hash, member)
        return dissolve(record, groups, hash: key.hash)
      case .same, .held, .absent:
        throw AloftError(
          .notOwner, holder: nil, "\(member) isn't a member of the group \(groups.describe(key))")
      }
    }
  }

  /// A group's members as they stand at one moment; empty for a group that isn't.
  @inline(__always)
  func members(_ key: NameKey) -> (record: RegistryRecord, state: RecordState)? {
    guard let found = groups.find(key) else { return nil }
    let record = RegistryRecord(found)
    return (record, record.state)
  }

  // MARK: Watches

  /// Reports each change to `watch` from now on; returns the present state. The watch is kept until
  /// `unwatch`.
  func watch<Space: KeySpace & ~Copyable>(
    _ space: borrowing Space, _ key: Space.Key, _ watch: Watch
  ) -> [Target] {
    _ = unsafe Unmanaged.passRetained(watch)
    while true {
      if let found = space.find(key) {
        if found.isRecord {
          if let members = add(watch, to: RegistryRecord(found)) { return members }
          finish(RegistryRecord(found), space, hash: space.hash(key))
        } else {
          watch.begin(after: 0)
          let record = RegistryRecord(member: found, watch: watch)
          if space.replace(key, found, with: record.target) == .done { return [found] }
          record.free()
        }
      } else {
        watch.begin(after: 0)
        let record = RegistryRecord(member: nil, watch: watch)
        if space.insert(key, record.target) == nil {
          addVacant(space.kind, 1)
          return []
        }
        record.free()
      }
    }
  }

  /// The reverse; idempotent.
  func unwatch<Space: KeySpace & ~Copyable>(
    _ space: borrowing Space, _ key: Space.Key, _ watch: Watch
  ) {
    watch.cancel()
    guard let found = space.find(key), found.isRecord else { return }
    let record = RegistryRecord(found)
    if remove(watch, from: record) { dissolve(record, space, hash: space.hash(key)) }
  }
}
