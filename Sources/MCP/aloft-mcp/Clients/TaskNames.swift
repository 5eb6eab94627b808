import AloftMCP

/// The ids of a server's tasks at the merged endpoint: "ID@SERVER". Two servers may choose the same
/// id. The name comes last, so that an ``Affinity`` stays in front.
struct TaskNames {
  private static let related: String = Request.prefix + "related-task"

  private let suffix: String

  init(of server: Upstream) { suffix = "@" + server.name }

  /// The name of the server in a client's id.
  static func server(of id: String) -> String? {
    id.utf8.lastIndex(of: UInt8(ascii: "@")).map {
      String(decoding: id.utf8[$0...].dropFirst(), as: UTF8.self)
    }
  }

  /// Gives the server its own ids, and the client those with the name.
  func apply(to call: Call) {
    call.params = call.params.map(forServer)
    call.mapResult(forClient)
    call.emit = { [emit = call.emit] in emit($0.editing("params", forClient)) }
  }

  /// Takes the parameters or the result of any message.
  func forClient(_ object: JSON) -> JSON { Self.rewrite(object) { $0 + suffix } }

  /// The same. A subscription goes without the tasks of other servers.
  func forServer(_ object: JSON) -> JSON {
    Self.rewrite(object) { $0.hasSuffix(suffix) ? String($0.dropLast(suffix.count)) : nil }
  }

  private static func rewrite(_ object: JSON, _ change: (String) -> String?) -> JSON {
    func changed(_ id: JSON) -> JSON? { id.asString.flatMap(change).map(JSON.string) }
    func task(_ task: JSON) -> JSON { task.editing("taskId") { changed($0) ?? $0 } }
    var object: JSON = task(object)
    if object["task"]?["taskId"] != nil { object = object.editing("task", task) }
    if object["_meta"]?[related] != nil {
      object = object.editing("_meta") { $0.editing(related, task) }
    }
    return object.editing("tasks") { $0.asElements.isEmpty ? $0 : .array($0.asElements.map(task)) }
      .editing("notifications") {
        $0.editing("taskIds") { .array($0.asElements.compactMap(changed)) }
      }
  }
}
