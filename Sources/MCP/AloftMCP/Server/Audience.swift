internal import Synchronization

/// The clients that hear of changes.
///
/// The first ones hear of a change before the call that makes it returns. Where there are more, a
/// task notifies the others, and changes that come meanwhile reach them together: so a program that
/// adds thousands of tools isn't held up by a hundred thousand clients.
final class Audience: Sendable {
  enum Change: Hashable, Sendable {
    case list(ToolServer.List)
    /// Of this address.
    case resource(String)
  }

  private struct Place { weak var client: ToolClient? }

  private struct State {
    var places: [Place] = []
    var free: [Int] = []
    /// What the task still has to tell.
    var changes: Set<Change> = []
    var isTelling = false
    /// Tells the other processes, and what they haven't been told yet.
    var relay: (@Sendable (JSON) -> Void)?
    var unrelayed: Set<Change> = []
    var isRelaying: Bool = false
  }

  /// Clients that are told in one go.
  private static let stepMax = 256

  private let state = Mutex(State())

  /// Returns the client's place, which it has to leave by ``remove(_:)``.
  func add(_ client: ToolClient) -> Int {
    state.withLock { state in
      if let place = state.free.popLast() {
        state.places[place].client = client
        return place
      }
      state.places.append(Place(client: client))
      return state.places.count - 1
    }
  }

  func remove(_ place: Int) {
    state.withLock { state in
      state.places[place].client = nil
      state.free.append(place)
    }
  }

  /// Has changes reach the clients of other processes, too.
  func relay(by send: @escaping @Sendable (JSON) -> Void) { state.withLock { $0.relay = send } }

  func tell(_ change: Change) {
    tellHere(change)
    let isFirst: Bool = state.withLock { state in
      guard state.relay != nil else { return false }
      state.unrelayed.insert(change)
      defer { state.isRelaying = true }
      return !state.isRelaying
    }
    if isFirst {
      _ = Task.detached {
        while self.relayChanges() { try await Task.sleep(for: .milliseconds(20)) }
      }
    }
  }

  /// Returns false if there were none.
  private func relayChanges() -> Bool {
    let (changes, relay) = state.withLock { state in
      defer { state.unrelayed = [] }
      state.isRelaying = !state.unrelayed.isEmpty
      return (state.unrelayed, state.relay)
    }
    let all: [JSON] = changes.map { change in
      switch change {
      case .list(let list): ["list": list.rawValue.json]
      case .resource(let uri): ["uri": uri.json]
      }
    }
    if !all.isEmpty { relay?(["changes": .array(all)]) }
    return !all.isEmpty
  }

  /// Takes the changes of another process.
  func receive(_ changes: JSONText) {
    for change in changes.elements {
      if let uri: String = change["uri"]?.string { tellHere(.resource(uri)) }
      if let list = change["list"]?.string.flatMap(ToolServer.List.init) { tellHere(.list(list)) }
    }
  }

  private func tellHere(_ change: Change) {
    let (first, isFirstChange) = state.withLock { state in
      let first = Self.clients(in: state, from: 0)
      guard state.places.count > Self.stepMax else { return (first, false) }
      state.changes.insert(change)
      defer { state.isTelling = true }
      return (first, !state.isTelling)
    }
    for client in first { client.tell(change) }
    if isFirstChange { Task.detached { await self.tellOthers() } }
  }

  private static func clients(in state: State, from place: Int) -> [ToolClient] {
    state.places[place..<min(place + stepMax, state.places.count)].compactMap(\.client)
  }

  private func tellOthers() async {
    while true {
      let changes = state.withLock { state in
        defer { state.changes = [] }
        state.isTelling = !state.changes.isEmpty
        return state.changes
      }
      if changes.isEmpty { return }
      var next = Self.stepMax
      while let clients = state.withLock({ state in
        next < state.places.count ? Self.clients(in: state, from: next) : nil
      }) {
        for client in clients { for change in changes { client.tell(change) } }
        next += Self.stepMax
        await Task.yield()
      }
    }
  }
}
