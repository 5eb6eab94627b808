package import AloftMembership

extension SessionOperation {
  var kind: SessionOperationKind {
    switch self {
    case .create: .create
    case .put: .put
    case .append: .append
    case .patch: .patch
    case .setPhase: .setPhase
    case .setIdleTimeout: .setIdleTimeout
    case .setLifetime: .setLifetime
    case .releaseOutcomes: .releaseOutcomes
    case .publish: .publish
    case .publishAll: .publishAll
    case .acknowledge: .acknowledge
    case .close: .close
    case .encoded(let kind, _): kind
    }
  }

  func writeBody(_ writer: inout ByteWriter) {
    switch self {
    case .create(let options, let name, let state):
      CreateBody.write(options, nameLength: min(name.count, 255), to: &writer)
      writer.put(raw: Array(name.prefix(255)))
      writer.put(raw: state)
    case .put(let bytes), .append(let bytes), .publish(let bytes), .publishAll(let bytes),
      .encoded(_, let bytes):
      writer.put(raw: bytes)
    case .patch(let fields): for field in fields { FieldList.write(field, to: &writer) }
    case .setPhase(let phase): writer.put(phase.rawValue)
    case .acknowledge(let number): writer.put(number)
    case .setIdleTimeout(let milliseconds): writer.put(milliseconds)
    case .setLifetime(let milliseconds, let isFirm):
      writer.put(milliseconds)
      writer.put(isFirm ? 1 : 0 as UInt8)
    case .close, .releaseOutcomes: break
    }
  }

  /// What `writeBody` writes.
  var bodyByteCount: Int {
    switch self {
    case .create(let options, let name, let state):
      CreateBody.byteCount(of: options) + min(name.count, 255) + state.count
    case .put(let bytes), .append(let bytes), .publish(let bytes), .publishAll(let bytes),
      .encoded(_, let bytes):
      bytes.count
    case .patch(let fields): fields.reduce(0) { $0 + FieldList.byteCount(of: $1) }
    case .setPhase: 1
    case .acknowledge: 8
    case .setIdleTimeout: 4
    case .setLifetime: 9
    case .close, .releaseOutcomes: 0
    }
  }

  package init(_ view: OperationView) throws(MalformedBytes) {
    var reader = unsafe ByteReader(view.body)
    switch view.head.kind {
    case .create:
      let body = unsafe try CreateBody(view.body)
      self = unsafe .create(body.options, name: Array(body.name), state: Array(body.state))
    case .put: self = .put(try reader.array(reader.remaining))
    case .append: self = .append(try reader.array(reader.remaining))
    case .publish: self = .publish(try reader.array(reader.remaining))
    case .publishAll: self = .publishAll(try reader.array(reader.remaining))
    case .patch:
      var fields: [SessionField] = []
      while reader.remaining > 0 { fields.append(try FieldList.field(&reader)) }
      self = .patch(fields)
    case .setPhase:
      guard let phase = SessionPhase(rawValue: try reader.byte()) else { throw MalformedBytes() }
      self = .setPhase(phase)
      try reader.end()
    case .acknowledge:
      self = .acknowledge(through: try reader.long())
      try reader.end()
    case .close:
      self = .close
      try reader.end()
    case .setIdleTimeout:
      self = .setIdleTimeout(milliseconds: try reader.word())
      try reader.end()
    case .setLifetime:
      self = .setLifetime(milliseconds: try reader.long(), isFirm: try reader.byte() != 0)
      try reader.end()
    // Only nodes write these.
    case .expire, .remove, .markIdle, .releaseOutcomes, .writeTopic, .configureTopic, .upkeep,
      .putWithKeys, .appendWithKeys:
      throw MalformedBytes()
    }
  }
}

extension SessionRequest {
  var head: OperationHead {
    OperationHead(
      kind: operation.kind, hasCallersKey: hasCallersKey, id: id, key: key, expected: expected,
      principal: principal == .anyone ? nil : principal, sequence: sequence)
  }

  /// The form in which nodes forward it: an operation, as in an entry.
  package var bytes: [UInt8] {
    var writer = ByteWriter()
    write(in: sequence, to: &writer)
    assert(writer.count == byteCount)
    return writer.take()
  }

  /// The length of that form, without making it.
  package var byteCount: Int { head.byteCount + operation.bodyByteCount }

  /// Appends that form, with another sequence than the request's own.
  package func write(in sequence: WriteSequence, to writer: inout ByteWriter) {
    var head: OperationHead = head
    head.sequence = sequence
    let start = writer.begin(head)
    operation.writeBody(&writer)
    writer.finish(start)
  }

  /// The session and the principal of a request in that form.
  package static func target(of bytes: UnsafeRawBufferPointer) -> (SessionID, Principal)? {
    var reader = unsafe ByteReader(bytes)
    return (try? OperationView(&reader)).map { ($0.head.id, $0.head.principal ?? .anyone) }
  }

  /// Its sequence, which isn't set if the bytes are malformed.
  package static func sequence(of bytes: UnsafeRawBufferPointer) -> WriteSequence {
    var reader = unsafe ByteReader(bytes)
    return (try? OperationView(&reader))?.head.sequence ?? WriteSequence()
  }

  package init(bytes: [UInt8]) throws(MalformedBytes) {
    self = try ByteReader.read(bytes) { reader throws(MalformedBytes) in
      let view = try OperationView(&reader)
      try reader.end()
      return SessionRequest(
        id: view.head.id, principal: view.head.principal ?? .anyone, key: view.head.key,
        expected: view.head.expected, operation: try SessionOperation(view))
    }
  }
}
