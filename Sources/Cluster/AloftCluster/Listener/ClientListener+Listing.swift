import AloftClientCore
import AloftMembership
import AloftSession

extension ClientListener {
  /// A page of the client's own sessions. Their texts are the answer's state.
  func list(
    _ call: ClientCall, _ sessions: ClusterSessions, _ keys: SessionKeys, _ reader: inout ByteReader
  ) -> ClientRefusal? {
    guard let max: UInt16 = try? reader.short(), max <= SessionClientCore.pageMax else {
      return .malformed
    }
    let text = unsafe String(decoding: reader.rest(), as: UTF8.self)
    let after: SessionID? = keys.id(text: text)
    guard after != nil || text.isEmpty else {
      answer(call, SessionOutcome(.unknown))
      return nil
    }
    begin(call)
    sessions.census.list(
      call.principal, after: after, max: Int(max), deadline: call.deadline
    ) { [weak self] outcome, ids in
      let texts: [UInt8] = ids.flatMap { keys.text($0).utf8 }
      unsafe texts.withUnsafeBytes { bytes in
        let view = unsafe SessionView(
          phase: .active, version: 0, firstEvent: 0, nextEvent: 0, bytes: bytes)
        self?.end(call, outcome, view)
      }
    }
    return nil
  }
}
