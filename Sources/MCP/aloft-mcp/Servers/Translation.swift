import AloftMCP
import NodeCommands

/// The specification's names in `_meta`.
enum Meta {
  static let version: String = Request.prefix + "protocolVersion"
  static let capabilities: String = Request.prefix + "clientCapabilities"
  static let clientInfo: String = Request.prefix + "clientInfo"
  static let serverInfo: String = Request.prefix + "serverInfo"
  static let logLevel: String = Request.prefix + "logLevel"
  static let subscription: String = Request.prefix + "subscriptionId"
}

/// Messages between a legacy revision, which has a handshake, and a modern one, which is stateless.
enum Translation {
  static let lists: [String] = ["tools", "resources", "prompts"]
  static let identity: JSON = ["name": "aloft-mcp", "version": .string(aloftVersion)]
  /// The parameters of the gateway's own `initialize`.
  static let handshake: JSON = [
    "protocolVersion": .string(Revision.legacy[0]), "capabilities": [:], "clientInfo": identity,
  ]

  static func modern(params: JSON?) -> JSON {
    (params ?? [:]).withMeta(Meta.version, .string(Revision.modern[0]))
      .withMeta(Meta.capabilities, [:]).withMeta(Meta.clientInfo, identity)
  }

  /// Prepares a legacy client's call for a modern process.
  static func upgrade(_ call: Call) {
    call.params = modern(params: call.params)
    call.mapOutcome { outcome in
      guard let result = outcome.result else { return outcome }
      guard result["resultType"]?.asString ?? "complete" == "complete" else {
        return .lost("the server needs input, which a legacy client gives only in its own process")
      }
      let added: [String] = ["resultType", "ttlMs", "cacheScope"]
      let plain: JSON = .object(result.asMembers.filter { !added.contains($0.name) })
      return .result(plain.withMeta(Meta.serverInfo, nil))
    }
  }

  /// Prepares a modern client's call for a legacy process.
  static func downgrade(_ call: Call, serverInfo: JSON?) {
    let envelope: [String] = [Meta.version, Meta.capabilities, Meta.clientInfo, Meta.logLevel]
    let kept = (call.params?["_meta"]?.asMembers ?? []).filter { !envelope.contains($0.name) }
    call.params = call.params?.with("_meta", kept.isEmpty ? .none : .object(kept))
    let isCacheable: Bool = call.method.hasSuffix("/list") || call.method == "resources/read"
    call.mapOutcome { outcome in
      switch outcome {
      case .result(let result): .result(modern(result, from: serverInfo, isCacheable: isCacheable))
      // "No such resource" had a code of its own.
      case .error(let error) where error["code"]?.asInteger == -32002:
        .error(error.with("code", -32602))
      default: outcome
      }
    }
  }

  static func modern(_ result: JSON, from serverInfo: JSON?, isCacheable: Bool) -> JSON {
    let complete: JSON = result.with("resultType", "complete").withMeta(Meta.serverInfo, serverInfo)
    return isCacheable ? complete.with("ttlMs", 0).with("cacheScope", "private") : complete
  }

  /// What a server can do for clients that share it: nothing that it would have to remember.
  static func shared(_ capabilities: JSON?) -> JSON {
    .object(
      (capabilities?.asMembers ?? []).filter { lists.contains($0.name) || $0.name == "completions" }
        .map { ($0.name, $0.value.with("subscribe", nil)) })
  }

  /// The result of `initialize`, in the client's revision unless that is newer than the server's.
  static func initialized(_ greeting: JSON, for params: JSON?) -> JSON {
    let newest: String = greeting["protocolVersion"]?.asString ?? Revision.legacy[0]
    let wanted: String? = Revision.legacy.first { $0 == params?["protocolVersion"]?.asString }
    return greeting.with("protocolVersion", .string(min(wanted ?? newest, newest)))
  }

  /// The result of `server/discover`, made of that of `initialize`.
  static func discovered(_ greeting: JSON) -> JSON {
    let result: JSON = .members(
      ("supportedVersions", .array(Revision.modern.map(JSON.string))),
      ("capabilities", greeting["capabilities"]), ("instructions", greeting["instructions"]))
    return modern(result, from: greeting["serverInfo"], isCacheable: true)
  }

  /// The reverse.
  static func greeting(_ discovered: JSON) -> JSON {
    .members(
      ("capabilities", discovered["capabilities"] ?? [:]),
      ("serverInfo", discovered["_meta"]?[Meta.serverInfo] ?? identity),
      ("instructions", discovered["instructions"]))
  }
}

/// A call of `subscriptions/listen`.
extension Call {
  static let acknowledgement: String = "notifications/subscriptions/acknowledged"

  /// The parameters or the result, with the client's id of the subscription.
  func tagged(_ value: JSON) -> JSON {
    value.withMeta(Meta.subscription, request?.id.map(JSON.text))
  }

  func acknowledge(_ filter: JSON) {
    emit(.notification(Self.acknowledgement, tagged(["notifications": filter])))
  }

  func listChanged(_ list: String) {
    guard params?["notifications"]?["\(list)ListChanged"]?.isTrue == true else { return }
    emit(.notification("notifications/\(list)/list_changed", tagged([:])))
  }
}
