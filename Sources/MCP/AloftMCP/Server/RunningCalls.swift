/// Calls under way, by the JSON of their id. Most clients have one at a time, which needs no table.
struct RunningCalls {
  private var only: (id: String, call: RunningCall)?
  private var others: [String: RunningCall] = [:]

  var count: Int { others.count + (only == nil ? 0 : 1) }

  /// All of them.
  var calls: [RunningCall] { (only.map { [$0.call] } ?? []) + others.values }

  subscript(_ id: String) -> RunningCall? {
    if let only, only.id == id { return only.call }
    return others.isEmpty ? nil : others[id]
  }

  mutating func add(_ call: RunningCall, _ id: String) {
    if only == nil || only?.id == id { only = (id, call) } else { others[id] = call }
  }

  @discardableResult
  mutating func remove(_ id: String) -> RunningCall? {
    guard let first = only, first.id == id else { return others.removeValue(forKey: id) }
    only = nil
    return first.call
  }
}
