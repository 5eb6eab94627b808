/// Stands in for the handler of a connection whose close a shutdown has postponed. That handler
/// expects no call but the last, so input is dropped, as for any closing connection.
final class ClosedHandler: ConnectionHandler, @unchecked Sendable {
  // @unchecked: immutable.
  private let former: ConnectionHandler

  init(_ former: ConnectionHandler) {
    self.former = former
    var settings: ConnectionSettings = former.settings
    settings.framing = .none
    super.init(settings: settings)
  }

  override func closed(_ id: ConnectionID, _ reason: CloseReason) { former.closed(id, reason) }
}
