import AloftMCP
import AloftSystem

/// The URIs of a server's resources at the merged endpoint. One that could lead to another server
/// gets its own server's name as a fragment: "memo://notes#aloft~test". That keeps scheme, host and
/// path, survives the expansion of a template, and means the same at each gateway of a cluster.
final class ResourceNames {
  private static let mark: String = "aloft~"
  /// Members of `_meta` that name a tool's user interface, beside `ui.resourceUri`.
  private static let interfaceKeys: [String] = ["ui/resourceUri", "openai/outputTemplate"]

  private let server: Upstream
  private let client: Client
  private lazy var rivals: [Upstream] = client.resourceServers.filter { $0.name != server.name }

  init(of server: Upstream, for client: Client) {
    self.server = server
    self.client = client
  }

  /// The parts of a URI that has a server's name.
  static func split(_ uri: String) -> (uri: String, server: String)? {
    guard let start = uri.lastIndex(where: { $0 == "#" || $0 == ";" }) else { return nil }
    let suffix: Substring = uri[start...].dropFirst()
    guard suffix.hasPrefix(mark) else { return nil }
    return (String(uri[..<start]), String(suffix.dropFirst(mark.count)))
  }

  private func qualified(_ uri: String) -> String {
    uri + (uri.contains("#") ? ";" : "#") + Self.mark + server.name
  }

  // MARK: To the server

  /// Nil for a URI of another server.
  func forServer(uri: String) -> String? {
    if let parts = Self.split(uri) { return parts.server == server.name ? parts.uri : nil }
    return client.owners(of: uri).contains { $0.name == server.name } ? uri : nil
  }

  /// Prepares a call of a tool or a prompt. A model may pass on a URI that it has been given.
  func apply(to call: Call) {
    call.mapResult(forClient(result:))
    guard var text = call.request?.arguments.text, unsafe strstr(text, Self.mark) != nil else {
      return
    }
    for sign in ["#", ";"] { text.replace("\(sign)\(Self.mark)\(server.name)\"", with: "\"") }
    guard let arguments = try? JSONScanner.check(Array(text.utf8)) else { return }
    call.params = call.params?.with("arguments", .text(arguments))
  }

  // MARK: To the client

  func forClient(entry: JSON, of kind: ListKind) -> JSON {
    switch kind {
    case .resources: entry.editingString("uri", forClient(uri:))
    case .resourceTemplates: entry.editingString("uriTemplate", forClient(template:))
    default: withInterface(entry)
    }
  }

  /// Takes the result of a tool or a prompt. Most have no URI, and stay the text that they are.
  func forClient(result: JSON) -> JSON {
    var result: JSON = result
    for (name, value) in result.asMembers {
      switch name {
      case "content" where value.asElements.contains(where: { $0["type"]?.asString != "text" }):
        result = result.with(name, .array(value.asElements.map(forClient(block:))))
      case "messages" where !value.asElements.isEmpty:
        let messages: [JSON] = value.asElements.map { $0.editing("content", forClient(block:)) }
        result = result.with(name, .array(messages))
      case "_meta": result = withInterface(result)
      default: break
      }
    }
    return result
  }

  /// Takes a task, which may hold its result, or that result itself.
  func forClient(task: JSON) -> JSON {
    forClient(result: task).editing("result", forClient(result:))
  }

  /// Takes an object with a `uri`, which keeps the spelling by which the client has asked for it.
  func forClient(resource: JSON, isRequested: (String) -> Bool) -> JSON {
    resource.editingString("uri") { uri in
      if isRequested(qualified(uri)) { return qualified(uri) }
      return isRequested(uri) && forServer(uri: uri) == uri ? uri : forClient(uri: uri)
    }
  }

  private func forClient(block: JSON) -> JSON {
    switch block["type"]?.asString {
    case "resource_link": block.editingString("uri", forClient(uri:))
    case "resource": block.editing("resource") { $0.editingString("uri", forClient(uri:)) }
    default: block
    }
  }

  private func withInterface(_ object: JSON) -> JSON {
    object.editing("_meta") { meta in
      Self.interfaceKeys.reduce(meta) { $0.editingString($1, forClient(uri:)) }
        .editing("ui") { $0.editingString("resourceUri", forClient(uri:)) }
    }
  }

  private func forClient(uri: String) -> String {
    // The server may be a gateway itself.
    guard Self.split(uri) == nil, isUnambiguous(uri) else { return qualified(uri) }
    server.catalog.resources.add(uri: uri, .given)
    return uri
  }

  private func isUnambiguous(_ uri: String) -> Bool {
    guard let rival = rivals.map({ $0.catalog.resources.claim(to: uri) }).max() else { return true }
    let own: ResourceIndex.Claim = server.catalog.resources.claim(to: uri)
    if own >= .listed { return rival < .listed && rival != .givenTemplate }
    guard rival == .unknown else { return false }
    // Clients follow these by themselves.
    let isExternal: Bool = ["https:", "http:", "data:"].contains(where: uri.hasPrefix)
    return own != .unknown || isExternal || !server.hasResources
  }

  private func forClient(template: String) -> String {
    let overlaps: Bool = rivals.contains { $0.catalog.resources.overlaps(template: template) }
    guard Self.split(template) == nil, !overlaps else { return qualified(template) }
    server.catalog.resources.add(template: template, .givenTemplate)
    return template
  }
}

extension Client {
  var resourceServers: [Upstream] { gateway.sortedServers.filter { $0.hasResources && maySee($0) } }

  /// The servers with the strongest claim to a URI that names none. For an unknown URI that is all.
  func owners(of uri: String) -> [Upstream] {
    let servers: [Upstream] = resourceServers
    let claims: [ResourceIndex.Claim] = servers.map { $0.catalog.resources.claim(to: uri) }
    let strongest: ResourceIndex.Claim? = claims.max()
    return zip(servers, claims).filter { $1 == strongest }.map(\.0)
  }
}
