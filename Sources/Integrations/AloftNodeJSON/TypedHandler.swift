internal import AloftAtomics
package import AloftCluster
internal import AloftJSON
internal import AloftJSONCodec
internal import AloftNode

/// A typed entity as its node runs it.
package struct TypedHandler<Value: TypedEntity>: PureEntity {
  /// What is known of the last value that was loaded or encoded.
  private struct Saved: @unchecked Sendable {
    // @unchecked: only the loop that runs the entity's batches uses it.

    var stored: [UInt8]
    /// The value's own JSON. Nil if it has none, or must be stored even if it doesn't change.
    var json: [UInt8]?
    var unknown: UndecodedMembers?
    var collections: [CollectionReuse.Kept] = []
    /// Its own bytes in memory don't show whether it has changed.
    var hasInstances: Bool = false
  }

  private let name: String
  /// The JSON of a new entity; nil if that varies.
  private let blank: [UInt8]?
  /// The version with which its states are stored. A stored state's version never falls.
  private let stateVersion: Int
  private var value: Value
  private var saved: Saved
  /// A request may have changed the value since it was saved.
  private var isTouched: Bool = false

  package init(name: String, state: [UInt8], blank: [UInt8]?) throws {
    (self.name, self.blank, saved) = (name, blank, Saved(stored: state))
    stateVersion = max(Value.stateVersion, Value.stamp(of: state).version)
    var json: [UInt8] = []
    if state.isEmpty {
      value = Value()
    } else {
      do {
        json = try Value.current(state: state)
        (value, saved.unknown) = try JSONTree(json, allowsNaN: true).valueAndRest(Value.self)
      } catch {
        throw EntityFailure(
          "the stored state of the \(Value.kind) \(name.debugDescription) can't be decoded: "
            + "\(codingText(error)). If a newer release has stored it, deploy that. If an older "
            + "one has, make new properties optional, or raise the type's version, and convert it "
            + "in migrate(state:from:)")
      }
    }
    if state.isEmpty, blank == nil { return }
    let encoding = JSONEncoding()
    let reuse = CollectionReuse(after: [], in: encoding)
    saved.json = try? encoding.bytes(of: value)
    saved.hasInstances = encoding.hasInstances
    if json.isSame(as: saved.json) { saved.collections = reuse.kept }
  }

  package var state: [UInt8] {
    mutating get throws {
      guard isTouched else { return saved.stored }
      do {
        saved = try save()
      } catch let member as MisplacedMember {
        let remedy: String = "raise the type's version, and remove it in migrate(state:from:)"
        throw EntityFailure(codingText(member.refusal(of: value, remedy)))
      } catch let error as EncodingError {
        throw EntityFailure("the \(Value.kind)'s new state can't be stored: \(codingText(error))")
      }
      isTouched = false
      return saved.stored
    }
  }

  private func save() throws -> Saved {
    let encoding = JSONEncoding()
    let reuse = CollectionReuse(after: saved.collections, in: encoding)
    let json: [UInt8] = try encoding.bytes(of: value)
    var next = Saved(stored: [], json: json, hasInstances: encoding.hasInstances)
    // One with unknown members only looks new to this release, and stays stored.
    if json == blank, saved.unknown == nil { return next }
    next.collections = reuse.kept
    if json.isSame(as: saved.json) {
      (next.stored, next.unknown) = (saved.stored, saved.unknown)
    } else if let merged = try saved.unknown?.saving(value) {
      if json == blank, merged.unknown == nil { return next }
      (next.stored, next.unknown) = (
        Value.stamped(merged.bytes, version: stateVersion), merged.unknown
      )
    } else {
      try encoding.readBack(json, as: Value.self)
      next.stored = Value.stamped(json, version: stateVersion)
    }
    return next
  }

  package mutating func handle(_ message: [UInt8], _ sending: inout Sending) throws -> [UInt8] {
    if let result = EffectResult(message) {
      try finish(result, &sending)
      return []
    }
    let request: Value.Request = try Value.request(from: message)
    return try JSONCoding.storedBytes(change(&sending) { try $0.handle(request, &$1) })
  }

  /// Inlined, it would look up its generic types for each request, too.
  @inline(never)
  private mutating func finish(_ result: EffectResult, _ sending: inout Sending) throws {
    let effect: Value.PerformedEffect = try Value.effect(
      from: result.effect, type: sending.effectType)
    let outcome: Result<Value.PerformedEffect.Output, EffectFailure> =
      switch result.outcome {
      case .success(let output): .success(try Value.output(from: output))
      case .failure(let failure): .failure(failure)
      }
    try change(&sending) { try $0.finished(effect, outcome, &$1) }
  }

  private mutating func change<Reply>(
    _ sending: inout Sending, _ body: (inout Value, inout EntityContext) throws -> Reply
  ) throws -> Reply {
    var context = EntityContext(name: name, sending, owner: Value.self)
    let reply: Reply
    var isSame: Bool = false
    do {
      reply = try Self.watch(&value, isSame: &isSame) { try body(&$0, &context) }
    } catch {
      throw context.sending.refusal?.passedOn(as: error) ?? error
    }
    if context.isDeleted {
      context.sending.cancelOwnTimers()
      (value, saved, isTouched) = (Value(), Saved(stored: []), false)
    } else if !isSame || saved.hasInstances || blank == nil && saved.stored.isEmpty {
      isTouched = true
    }
    sending = context.sending
    return reply
  }

  /// Tells whether a value's bytes in memory are the same after `body`. While a copy lives, a
  /// change to one of its strings or collections gives that new storage, so this sees it. A type's
  /// own `==` may leave properties out.
  private static func watch<Result>(
    _ value: inout Value, isSame: inout Bool, _ body: (inout Value) throws -> Result
  ) throws -> Result {
    let copy: Value = value
    defer { withExtendedLifetime(copy) {} }
    return try unsafe withUnsafeMutablePointer(to: &value) { place in
      let bytes = unsafe UnsafeRawBufferPointer(start: place, count: MemoryLayout<Value>.size)
      return try unsafe withUnsafeTemporaryAllocation(byteCount: bytes.count, alignment: 8) {
        unsafe $0.copyMemory(from: bytes)
        let result: Result = try unsafe body(&place.pointee)
        isSame = unsafe bytes.isSame(as: UnsafeRawBufferPointer($0))
        return result
      }
    }
  }
}
