internal import AloftC
internal import AloftEngine
internal import AloftMCPCore
public import CAloft

// `aloft_mcp.h` is the manual.

@c @implementation
public func aloft_tools_authorize(
  _ tools: OpaquePointer!, _ authorization: UnsafePointer<aloft_authorization>!
) -> Int32 {
  unsafe ToolsHandle.with(tools) { handle in
    let given = unsafe try read(required: authorization, "authorization", or: aloft_authorization())
    let resource = unsafe try givenText(given.resource, "resource")
    guard resource.contains("://") else {
      throw AloftError(
        ALOFT_EINVAL,
        "resource must be an address such as \"https://tools.example.com/mcp\", not "
          + "'\(resource.prefix(200))'")
    }
    let issuers = unsafe try readList(given.issuers, "issuers") ?? []
    let scopes = unsafe try readList(given.scopes, "scopes") ?? []
    let onToken = unsafe try Callback(given.on_token, given.context, "on_token")
    var admission = ToolServer.Authorization(
      resource: resource, issuers: issuers, scopes: scopes
    ) { [threads = handle.tokenThreads] token, _ in
      await withCheckedContinuation { reply in
        unsafe threads.run(TokenCheck(token: token, function: onToken, reply: reply))
      }
    }
    let (callsMax, sessionsMax) = unsafe (given.calls_max, given.sessions_max)
    if callsMax > 0 { admission.callsMax = Int(callsMax) }
    if sessionsMax > 0 { admission.sessionsMax = Int(sessionsMax) }
    try handle.admit(admission)
  }
}

/// A request whose token the application looks at.
@safe
private struct TokenCheck: BlockingCall {
  typealias Access = ToolServer.Authorization.Access

  /// For the name of a principal, or for scopes.
  private static let textBytes = 1_024

  let token: String
  let function: Callback<aloft_on_token>
  let reply: CheckedContinuation<Access, Never>

  func run() { reply.resume(returning: check()) }

  func fail(_: String) { reply.resume(returning: .refused) }

  private func check() -> Access {
    unsafe withUnsafeTemporaryAllocation(of: CChar.self, capacity: Self.textBytes) { text in
      unsafe text.initialize(repeating: 0)
      let decision = unsafe token.withCString {
        unsafe function.function($0, text.baseAddress, text.count, function.context)
      }
      // Without a NUL it has been cut, or fills the buffer.
      let end = unsafe text.firstIndex(of: 0) ?? text.count
      guard end < text.count - 1, let said = unsafe String(validatingCString: text.baseAddress!)
      else { return .refused }
      switch Int(decision) {
      case ALOFT_TOKEN_GRANTED: return said.isEmpty ? .refused : .granted(said)
      case ALOFT_TOKEN_LACKING: return .lacking(said.split(separator: " ").map(String.init))
      default: return .refused
      }
    }
  }
}
