internal import AloftMembership

/// How a topic is stored: as a session of no principal, whose name has a prefix, and which has no
/// room for a session's state.
///
/// Before the fifth form it had the ID of that name, which any session could take. Since then it
/// has the *twin* of that ID, which no name leads to. Both are in one slot, so an owner finds a
/// topic under either without a message, and at most one of them is an open topic.
package enum TopicName {
  /// What the name of a topic's session begins with.
  package static let prefix: [UInt8] = Array("topic/".utf8)
  /// The `keysMax` of a topic's session.
  package static let keysMax: UInt8 = 32
  /// The idle time-out of a topic whose creator has chosen none.
  package static let usualIdleTimeoutMs: UInt32 = 86_400_000
  /// The events in the history of such a topic.
  package static let usualEventCount: Int = 4_096
  /// Their bytes together.
  package static let usualByteCount: Int = 1 << 20

  /// The operation that creates a topic at the twin of its name's ID.
  package static func creation(
    _ name: [UInt8], _ options: SessionOptions, ageSeconds: UInt32
  ) -> SessionOperation {
    var writer = ByteWriter()
    CreateBody.write(options, nameLength: name.count, topicAgeSeconds: ageSeconds, to: &writer)
    writer.put(raw: name)
    return .encoded(.create, writer.take())
  }
}

extension SessionID {
  /// The other ID that a topic with this one could have. It is stored, so it must never change.
  package var twin: SessionID {
    slot.map { SessionID(high: high ^ 0x746f_7069_6373_2f35, low: low, slot: $0) } ?? self
  }
}

extension Principal {
  /// In a list, it stands for all topics. No session has it.
  package static let allTopics = Principal(high: .max, low: 0x746f_7069_6373_0000)
}

extension SessionStore {
  /// The ID at which a request for the topic with this ID is carried out.
  package func topicID(near id: SessionID) -> SessionID {
    number(of: id) == 0 && isOpenTopic(number(of: id.twin)) ? id.twin : id
  }

  func isOpenTopic(_ number: UInt32) -> Bool {
    histories.isTopic(number) && records[number].phase != .closed
  }

  func hasTopicName(_ number: UInt32) -> Bool {
    unsafe nameBytes(number).starts(with: TopicName.prefix) && principal(of: number) == .anyone
  }

  func hasTopicShape(_ number: UInt32) -> Bool {
    records[number].stateMax == 0 && records[number].keysMax == TopicName.keysMax
      && hasTopicName(number)
  }

  /// Whether a create has to be refused, because its topic is at the twin of its ID, or belongs
  /// there. Its node hasn't heard of the fifth form, or has been overtaken.
  func wouldDoubleTopic(_ view: OperationView, _ body: CreateBody) -> Bool {
    if body.topicAgeSeconds != nil { return isOpenTopic(number(of: view.head.id.twin)) }
    return unsafe view.form >= EntryForm.fifth && body.options.stateMax == 0
      && body.options.keysMax == TopicName.keysMax && view.head.principal ?? .anyone == .anyone
      && body.name.starts(with: TopicName.prefix)
  }
}
