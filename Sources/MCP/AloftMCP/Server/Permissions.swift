internal import Synchronization

extension ToolServer {
  /// Whose token a request has, and what it allows.
  ///
  /// Lists leave out what a caller lacks a scope for, and a request for it gets status 403. A
  /// client without a token gets nothing that has `scopes` or `isVisible`. Over stdio nothing is
  /// restricted.
  public struct Caller: Sendable, Hashable {
    /// A user's name, or an account.
    public var principal: String
    /// The token's OAuth scopes.
    public var scopes: Set<String>
    fileprivate(set) var isAnonymous: Bool = false

    /// Stands for a client without a token. The program's closures never see it.
    static let anonymous: Caller = {
      var caller = Caller("")
      caller.isAnonymous = true
      return caller
    }()

    /// A principal with these scopes.
    public init(_ principal: String, scopes: Set<String> = []) {
      self.principal = principal
      self.scopes = scopes
    }
  }

  /// Why a caller can't have what a request names.
  package struct Denial: Sendable {
    let error: ProtocolError
    /// Those that it needs; none if it is hidden.
    var scopes: [String] = []
  }

  /// Nil also if the request names something that doesn't exist.
  func denial(of request: Request) -> Denial? {
    target(of: request).flatMap { options, unknown in
      options.denial(for: request.caller, unknown: unknown)
    }
  }

  /// With the error that the request would get if there were no such thing.
  private func target(of request: Request) -> (ListingOptions, ProtocolError)? {
    switch request.method {
    case "tools/call":
      guard let tool = tool(for: request), tool.options.isRestricted else { return nil }
      return (tool.options, .noTool(tool.name))
    case "prompts/get":
      guard let name = try? request.string("name") else { return nil }
      return lists.read { $0.prompts[name] }.map { ($0.options, .noPrompt(name)) }
    case "resources/read", "resources/subscribe":
      guard let uri = try? request.string("uri") else { return nil }
      return resource(at: uri).map { ($0.options, .noResource(uri, request)) }
    default: return nil
    }
  }
}

extension ListingOptions {
  /// - Parameters:
  ///   - caller: nil for a client that nothing restricts.
  ///   - unknown: the error that the request would get if there were no such thing.
  func denial(for caller: ToolServer.Caller?, unknown: ProtocolError) -> ToolServer.Denial? {
    guard let caller else { return nil }
    guard isShown(to: caller) else { return ToolServer.Denial(error: unknown) }
    if scopes.isSubset(of: caller.scopes) { return nil }
    let needed: [String] = scopes.sorted()
    let reason: String = "this needs a token with the scopes \(needed.joined(separator: ", "))"
    return ToolServer.Denial(error: .invalidRequest(reason), scopes: needed)
  }

  func admits(_ caller: ToolServer.Caller?) -> Bool {
    caller.map { scopes.isSubset(of: $0.scopes) && isShown(to: $0) } ?? true
  }

  private func isShown(to caller: ToolServer.Caller) -> Bool {
    isVisible.map { !caller.isAnonymous && $0(caller) } ?? true
  }
}

extension ToolClient {
  /// Whose rights a request has. Nil restricts nothing: the client is trusted, or the request is
  /// one of a principal's that another process has admitted.
  func caller(of request: Request) -> ToolServer.Caller? {
    isTrusted || principal != nil ? request.caller : .anonymous
  }

  /// Throws unless the request's caller may use what has these options.
  @inline(__always)
  func checkAccess(
    to options: ListingOptions, of request: Request, unknown: @autoclosure () -> ProtocolError
  ) throws(ProtocolError) {
    guard options.isRestricted else { return }
    if let denial = options.denial(for: caller(of: request), unknown: unknown()) {
      throw denial.error
    }
  }
}

extension ProtocolError {
  static func noTool(_ name: String) -> ProtocolError {
    .invalidParams("there is no tool '\(name)': 'tools/list' has those that there are")
  }

  static func noPrompt(_ name: String) -> ProtocolError {
    .invalidParams("there is no prompt '\(name)'")
  }

  static func noResource(_ uri: String, _ request: Request) -> ProtocolError {
    // The code changed with the modern revision.
    ProtocolError(
      code: request.isModern ? -32602 : -32002, message: "there is no resource '\(uri)'",
      data: ["uri": uri.json])
  }
}
