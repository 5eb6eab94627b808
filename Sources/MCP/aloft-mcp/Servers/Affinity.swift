import AloftMCP

/// The process that has issued a task id or a request state, and alone understands it. Where there
/// are several, clients get these values with a prefix that leads back to it: "aloft~2~0~VALUE".
struct Affinity: Equatable {
  static let mark: String = "aloft~"
  private static let names: [String] = ["taskId", "requestState"]

  /// 0 outside of a cluster.
  let node: Int
  let process: Int

  /// Removes the prefixes from a call's parameters, and adds this one to what comes back.
  func apply(to call: Call) {
    let prefix = "\(Self.mark)\(node)~\(process)~"
    call.params = call.params.map { Self.rewrite($0) { Self.split($0)?.value ?? $0 } }
    call.mapResult { Self.rewrite($0) { prefix + $0 } }
    call.emit = { [emit = call.emit] message in
      emit(message.editing("params") { Self.rewrite($0) { prefix + $0 } })
    }
  }

  private static func rewrite(_ object: JSON, _ change: (String) -> String) -> JSON {
    func changed(_ value: JSON) -> JSON { value.asString.map { .string(change($0)) } ?? value }
    return names.reduce(object) { $0.editing($1, changed) }.editing("notifications") { filter in
      filter.editing("taskIds") { .array($0.asElements.map(changed)) }
    }
  }

  private static func split(_ text: String) -> (affinity: Affinity, value: String)? {
    guard text.hasPrefix(mark) else { return nil }
    let parts: [String] = text.utf8
      .split(separator: UInt8(ascii: "~"), maxSplits: 3, omittingEmptySubsequences: false)
      .map { String(decoding: $0, as: UTF8.self) }
    guard parts.count == 4, let node = Int(parts[1]), let process = Int(parts[2]) else {
      return nil
    }
    return (Affinity(node: node, process: process), parts[3])
  }
}

extension Affinity {
  /// That of the first value with a prefix.
  init?(params: JSON?) {
    let values: [JSON] =
      Self.names.compactMap { params?[$0] }
      + (params?["notifications"]?["taskIds"]?.asElements ?? [])
    guard let found = values.compactMap({ $0.asString.flatMap(Self.split) }).first else {
      return nil
    }
    self = found.affinity
  }
}
