/// A list that a server offers, named after the member of the result that has its entries.
enum ListKind: String, CaseIterable {
  case tools, prompts, resources, resourceTemplates, tasks

  /// Those that a new process has, too. Tasks belong to the process that runs them.
  static let cached: [ListKind] = [.tools, .prompts, .resources, .resourceTemplates]

  var method: String {
    self == .resourceTemplates ? "resources/templates/list" : "\(rawValue)/list"
  }

  /// Its name in capabilities, and in the notification of a change.
  var capability: String { self == .resourceTemplates ? "resources" : rawValue }

  /// The member that identifies an entry.
  var key: String {
    switch self {
    case .tools, .prompts: "name"
    case .resources: "uri"
    case .resourceTemplates: "uriTemplate"
    case .tasks: "taskId"
    }
  }
}
