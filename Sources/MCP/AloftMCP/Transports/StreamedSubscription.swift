/// What a client hears that has asked for changes by a request, without a session.
struct StreamedSubscription: EventSource {
  let id: JSONText
  let messages: Feed<ToolMessage>
  let peer: any MessagePeer

  func begin(_ wake: @escaping @Sendable () -> Void) { messages.observe(wake) }

  func next() -> [UInt8]? {
    guard let message = messages.poll() else { return nil }
    if message.isAnswer { messages.finish() }
    return HTTPEndpoint.event(message.bytes)
  }

  var isOver: Bool { messages.isOver }

  /// The answer to the request says that its end is no accident.
  func drain() -> Bool {
    let subscription = JSON.object([(name: Request.prefix + "subscriptionId", value: .text(id))])
    let result: JSON = ["resultType": "complete", "_meta": subscription]
    let answer: JSON = ["jsonrpc": "2.0", "id": .text(id), "result": result]
    messages.send(ToolMessage(.answer(error: nil), answer.bytes, for: nil))
    return true
  }

  func end() {
    messages.stopObserving()
    messages.finish()
    peer.close()
  }
}
