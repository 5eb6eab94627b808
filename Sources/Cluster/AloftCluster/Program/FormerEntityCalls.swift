import AloftEngine
package import AloftLinks
import AloftMembership

/// Carries the calls of entities below format version 9, where they share the stream of the
/// program's calls. That stream belongs to the program loop, and entities to the home loop.
package final class FormerEntityCalls: @unchecked Sendable {
  // @unchecked: each variable is used on one loop only.
  /// A call that one loop makes for the other. Only the loop that makes it uses `id`.
  final class Attempt { fileprivate var id: CallID? }

  private let loops: NodeLoops
  private let programLinks: LinkTable
  /// On the home loop; nil after the node's end.
  var homeLinks: LinkTable?
  /// On the program loop: the other nodes' calls that the home loop has yet to answer.
  private var incoming: [IncomingCall: Attempt] = [:]

  init(of endpoint: NodeEndpoint) { (loops, programLinks) = (endpoint.loops, endpoint.links) }

  // MARK: Other nodes' calls, on the program loop

  /// The home loop makes the call to itself, which gives it a deadline and a cancellation there.
  package func called(_ call: IncomingCall, _ message: UnsafeRawBufferPointer) {
    let (attempt, bytes): (Attempt, [UInt8]) = (Attempt(), unsafe Array(message))
    incoming[call] = attempt
    loops.toHome { [self] in
      let start: CallStart? = homeLinks.map { links in
        unsafe bytes.withUnsafeBytes { bytes in
          unsafe links.call(
            to: links.id, stream: NodeStream.entities, kind: call.kind, bytes, timeout: call.timeout
          ) { [self] in answer(call, EntityCalls.answer($0)) }
        }
      }
      guard case .started(let id) = start else { return answer(call, .failure(.unavailable)) }
      attempt.id = id
    }
  }

  func cancelled(_ call: IncomingCall) {
    guard let attempt: Attempt = incoming.removeValue(forKey: call) else { return }
    loops.toHome { [self] in if let id: CallID = attempt.id { homeLinks?.cancel(id) } }
  }

  private func answer(_ call: IncomingCall, _ answer: EntityAnswer) {
    loops.toProgram { [self] in
      if incoming.removeValue(forKey: call) != nil { programLinks.answer(call, answer) }
    }
  }

  // MARK: This node's calls, on the home loop

  /// Ends with one of the closures, on the home loop, unless the call is cancelled.
  func call(
    _ request: EntityCalls.Forwarded, _ bytes: [UInt8], answer: @escaping (EntityAnswer) -> Void,
    unsent: @escaping (CallStart) -> Void
  ) -> Attempt {
    let attempt = Attempt()
    loops.toProgram { [loops, programLinks] in
      let refused: (CallStart) -> Void = { start in loops.toHome { unsent(start) } }
      let start: CallStart = unsafe bytes.withUnsafeBytes { bytes in
        unsafe request.start(in: programLinks, bytes, unsent: refused) { outcome in
          let result: EntityAnswer = EntityCalls.answer(outcome)
          loops.toHome { answer(result) }
        }
      }
      if case .started(let id) = start { attempt.id = id } else { refused(start) }
    }
    return attempt
  }

  func cancel(_ attempt: Attempt) {
    loops.toProgram { [programLinks] in if let id: CallID = attempt.id { programLinks.cancel(id) } }
  }
}
