package import AloftJSONCodec
internal import AloftSystem
internal import Synchronization

/// An error of this library whose description is written for clients.
package protocol ClientFacingError: Error, CustomStringConvertible {}

// A linker would take no file from a static library that has only this conformance.
extension JSONFault: ClientFacingError {}

/// What a client is told of an error that a tool, a resource or a prompt has thrown. Any other text
/// than one that was written for it may have a secret, such as a database's password.
package func errorText(_ error: any Error) -> String {
  messageForClients(error) ?? "\(type(of: error))"
}

/// What logs and traces say of an error: its own description, but never its reflected properties.
package func errorTextForOperators(_ error: any Error) -> String {
  if let described = error as Any as? any CustomStringConvertible { return described.description }
  if let error = error as? ProtocolError { return error.message }
  return messageForClients(error) ?? typeAndCase(of: error)
}

private func messageForClients(_ error: any Error) -> String? {
  (error as? any ClientFacingError)?.description ?? FoundationBridge.support?.message(of: error)
}

private func typeAndCase(of error: any Error) -> String {
  let (name, mirror): (String, Mirror) = ("\(type(of: error))", Mirror(reflecting: error))
  guard mirror.displayStyle == .enum else { return name }
  // A case without values has no child, and prints as its name unless it describes itself.
  let plain: String? = error as Any is any CustomStringConvertible ? nil : "\(error)"
  return (mirror.children.first?.label ?? plain).map { "\(name).\($0)" } ?? name
}

extension ToolCall {
  /// The second of the last line on standard error.
  private static let lastNotice: Atomic<Int> = Atomic(0)

  /// What its client is told of the error that has ended it. If that withholds the error and no
  /// `onError` gets it, standard error says so, at most once a second.
  func failureText(_ error: any Error) -> String {
    if let message: String = messageForClients(error) { return message }
    let now: Int = WallClock.seconds
    if !(error is CancellationError), !client.server.hooks.hasReports,
      Self.lastNotice.exchange(now, ordering: .relaxed) != now
    {
      ErrorOutput.writeLine(
        "\(method) '\(name.prefix(200))' has thrown \(typeAndCase(of: error)): "
          + "ToolServer.onError gets the whole error")
    }
    return errorText(error)
  }
}
