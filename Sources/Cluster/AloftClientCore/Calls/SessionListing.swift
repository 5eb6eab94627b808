import AloftAtomics
import AloftMembership
public import AloftSession

extension SessionClientCore {
  /// The number of IDs in one answer: 32 KiB.
  package static var pageMax: Int { 1_024 }
}

extension ClientAccess {
  @usableFromInline
  package func page(
    after last: String?, milliseconds: UInt32,
    _ answer: @escaping (SessionOutcome, [String]) -> Void
  ) {
    var body = ByteWriter()
    body.put(UInt16(SessionClientCore.pageMax))
    body.put(raw: Array((last ?? "").utf8))
    let deadline: UInt64 = core.deadline(milliseconds)
    unsafe core.ask(.list, body.take(), as: principal, deadline: deadline, session: nil) {
      outcome, rest in
      unsafe SessionClientCore.view(outcome, rest) { outcome, view in
        guard let view else { return answer(outcome.isDone ? .init(.uncertain) : outcome, []) }
        var reader = unsafe ByteReader(view.bytes)
        var ids: [String] = []
        while let text: [UInt8] = try? reader.array(SessionKeys.textLength) {
          ids.append(String(decoding: text, as: UTF8.self))
        }
        answer(outcome, ids)
      }
    }
  }
}

extension SessionRoute {
  /// All of the principal's open sessions. Each page may take `milliseconds`.
  package func list(milliseconds: UInt32) async throws -> [Access.ID] {
    var ids: [Access.ID] = []
    while true {
      try Task.checkCancellation()
      let page: [Access.ID] = try await ask { [last = ids.last] access, promise in
        access.page(after: last, milliseconds: milliseconds) { promise.complete(($0, $1)) }
      }
      ids += page
      if page.count < SessionClientCore.pageMax { return ids }
    }
  }

  /// Closes them, some at a time, and returns how many had not ended meanwhile.
  package func closeAll(except kept: Access.ID?, milliseconds: UInt32) async throws -> Int {
    let ids: [Access.ID] = try await list(milliseconds: milliseconds).filter { $0 != kept }
    return try await withThrowingTaskGroup(of: Int.self) { tasks in
      var closed: Int = 0
      for (index, id) in ids.enumerated() {
        if index >= 64 { closed += try await tasks.next() ?? 0 }
        tasks.addTask {
          do {
            try await RoutedCaller(self, id, milliseconds: milliseconds).write(.close)
            return 1
          } catch let failure as SessionFailure
            where [.closed, .unknown, .forbidden].contains(failure.code)
          {
            return 0
          }
        }
      }
      return try await tasks.reduce(closed, +)
    }
  }
}
