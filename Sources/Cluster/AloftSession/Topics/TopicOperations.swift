internal import AloftMembership

/// The operations on a topic's state and options.
extension SessionStore {
  /// Checks a publication's condition, and changes the state if it asks for that. Returns nil
  /// after that, and otherwise why nothing was changed.
  func changeState(_ publication: PublicationView, _ number: UInt32) -> SessionOutcome? {
    guard let history: EventHistory = histories[number], let topic = history.topic else {
      return nil
    }
    let version: UInt64 = records[number].version
    if let condition: TopicCondition = publication.condition, !holds(condition, topic, number) {
      return SessionOutcome(.conflict, version: version)
    }
    guard let change: UnsafeRawBufferPointer = unsafe publication.change else { return nil }
    var patch: FieldPatch?
    if publication.isPatch {
      guard let fields = try? unsafe FieldList.pieces(change), fields.count <= FieldList.fieldsMax
      else { return SessionOutcome(.malformed, version: version) }
      patch = unsafe FieldPatch(fields, on: stateBytes(number))
      guard patch != nil else { return SessionOutcome(.notFields, version: version) }
    }
    guard patch?.byteCount ?? change.count <= TopicChange.stateBytesMax else {
      return SessionOutcome(
        because: .tooLarge(limit: UInt64(TopicChange.stateBytesMax)), version: version)
    }
    capture(number)
    if let patch {
      setState(number, by: patch)
    } else {
      unsafe setState(number, keeping: 0, change)
    }
    history.topic?.stateEvent = records[number].nextEvent + UInt64(publication.count) - 1
    // A state must not vanish because nobody has thought of the default.
    if !topic.hasChosenTimeout, records[number].idleMs == TopicName.usualIdleTimeoutMs {
      records[number].idleMs = 0
      timeoutChanged(number)
    }
    return nil
  }

  /// The most by which a body of `writeTopic` makes the topic's state grow.
  func stateGrowth(by body: UnsafeRawBufferPointer, _ number: UInt32) -> Int {
    guard histories.isTopic(number) else { return 0 }
    return (unsafe PublicationView.all(in: body, of: .writeTopic) ?? []).reduce(0) { sum, one in
      guard let change: UnsafeRawBufferPointer = unsafe one.change else { return sum }
      var length: Int = change.count
      if one.isPatch, let fields = try? unsafe FieldList.pieces(change),
        let patch = unsafe FieldPatch(fields, on: stateBytes(number))
      {
        length = patch.byteCount
      }
      return sum + max(0, length - Int(records[number].stateLength))
    }
  }

  /// States never give way, and by default never end. So that they can't keep all users out, they
  /// may take half of the limit of memory.
  @inline(never)
  func hasRoomForStates(in body: UnsafeRawBufferPointer, _ number: UInt32) -> Bool {
    let room: Int = max(0, limits.memoryBytesMax / 2 - histories.stateBytes)
    return unsafe body.count <= room || stateGrowth(by: body, number) <= room
  }

  private func holds(_ condition: TopicCondition, _ topic: EventHistory.Topic, _ number: UInt32)
    -> Bool
  {
    let record: SessionRecord = records[number]
    let isOwn: Bool = [record.id, record.id.twin].contains {
      TopicCursor.epoch(of: $0, version: record.version, cluster: condition.salt)
        == condition.cursor.epoch
    }
    return isOwn && topic.stateEvent <= condition.cursor.number
      && condition.cursor.number < record.nextEvent
  }

  @inline(never)
  func configureTopic(_ view: OperationView, _ number: UInt32) -> Evaluation {
    guard let history: EventHistory = histories[number], history.topic != nil else {
      return unchanged(number, .unknown)
    }
    guard let wanted = try? unsafe TopicConfiguration(view.body) else {
      return unchanged(number, .malformed)
    }
    capture(number)
    if let limits: TopicConfiguration.History = wanted.history {
      records[number].outboxEventsMax = limits.events
      records[number].outboxBytesMax = limits.bytes
      history.topic?.ageSeconds = limits.ageSeconds
      history.topic?.hasChosenHistory = true
      trim(number, toCount: Int(limits.events), bytes: Int(limits.bytes))
      dropEventKeys(number, seconds: view.seconds)
      // Events from below format 5 have no time, so their age begins now.
      history.keys.stamp { seconds, _ in if seconds == 0 { seconds = view.seconds } }
    }
    if let idleMs: UInt32 = wanted.idleTimeoutMs {
      records[number].idleMs = idleMs
      history.topic?.hasChosenTimeout = true
    }
    timeoutChanged(number)
    return Evaluation(SessionOutcome(.done, version: records[number].version), .trimmed, number)
  }
}
