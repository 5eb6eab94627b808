/// Sessions that got an event or have ended, on whichever node, for connections of this node that
/// wait for that.
package struct WatchedSessions {
  /// Nothing is kept until there is a reader.
  package var isOn = false
  private var ids: [SessionID] = []

  @inline(__always)
  package mutating func add(_ id: @autoclosure () -> SessionID) {
    guard isOn else { return }
    let id = id()
    // Several events of a session in one turn are reported once.
    if ids.last != id { ids.append(id) }
  }

  /// All sessions since the last call.
  package mutating func take() -> [SessionID] {
    if ids.isEmpty { return [] }
    defer { ids = [] }
    return ids
  }
}
