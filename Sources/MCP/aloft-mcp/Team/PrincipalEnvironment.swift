/// What a policy gives a principal's processes or remote sessions of one server. Unless it is
/// empty, those are never shared.
struct PrincipalEnvironment: Hashable {
  private(set) var variables: [String: String] = [:]
  /// By their names in lower case.
  private(set) var headers: [String: String] = [:]
  /// Whose headers they are. Not even principals with equal headers share a session.
  private(set) var owner: String?
  /// Why the headers can't be made. Without them the principal would act as the entry's account.
  private(set) var fault: Complaint?

  init() {}

  init(_ rules: Policy.Rules, of principal: String, at server: ServerEntry, isRemote: Bool) {
    variables = rules.credentials.variables(at: server)
    guard isRemote else { return }
    for (name, template) in rules.credentials.headers(at: server) {
      owner = principal
      do { headers[name] = try template.value(for: principal) } catch { fault = error }
    }
  }

  var isEmpty: Bool { variables.isEmpty && owner == nil }
}
