/// The IDs of the names that a client has used last. An ID follows from the name and the cluster's
/// secret, which only nodes have, so it is asked for once and stays true for that cluster.
package struct NamedIDs {
  /// Each generation has at most this number of names: about 400 KiB with the longest ones.
  private static let generationMax: Int = 1_024

  private var recent: [[UInt8]: String] = [:]
  /// Dropped when `recent` is full again, unless they are used meanwhile.
  private var older: [[UInt8]: String] = [:]

  package init() {}

  /// Nil if it has to be asked for.
  package mutating func id(of name: [UInt8]) -> String? {
    if let id: String = recent[name] { return id }
    guard let id: String = older.removeValue(forKey: name) else { return nil }
    remember(id, of: name)
    return id
  }

  /// Stores what a node has answered.
  package mutating func remember(_ id: String, of name: [UInt8]) {
    if recent.count >= Self.generationMax { older = exchange(&recent, with: [:]) }
    recent[name] = id
  }
}
