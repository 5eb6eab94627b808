internal import Synchronization

/// Thrown by what reads a resource: there is none at the address.
public struct ResourceNotFound: Error, Sendable {
  /// The client gets the protocol's error for an unknown resource.
  public init() {}
}

/// A page of the resources that a program lists by itself, as from a database.
public struct ResourcePage: Sendable {
  /// A resource as it is listed.
  public struct Entry: Sendable {
    let json: JSON

    /// A resource whose address fits a template of the server.
    public init(uri: String, name: String, _ about: String? = nil, type: String? = nil) {
      json = .members(
        ("uri", uri.json), ("name", name.json), ("description", about?.json),
        ("mimeType", type?.json))
    }
  }

  let entries: [Entry]
  let next: String?

  /// A page, with the cursor of the next one if there is one.
  public init(_ entries: [Entry], next: String? = nil) {
    self.entries = entries
    self.next = next
  }
}

extension ToolServer {
  /// Adds a resource that has options, or needs the call, as for its principal.
  public func addResource(
    _ uri: String, name: String, _ about: String? = nil, type: String? = nil,
    options: ListingOptions = ListingOptions(),
    read: @escaping @Sendable (ToolCall) async throws -> ResourceContents
  ) {
    let resource: Resource = Resource(
      uri: uri, name: name, about: about, type: type, options: options, read: read)
    let path: String? = options.isRestricted ? ResourceAddress(uri).path : nil
    change(.resources) { lists in
      lists.resources.put(resource)
      if let path { lists.restricted[path, default: []].insert(uri) }
    }
  }

  /// Adds a template that has options, or needs the call. `read` may throw ``ResourceNotFound``.
  public func addResources(
    _ template: String, name: String, _ about: String? = nil, type: String? = nil,
    options: ListingOptions = ListingOptions(),
    read: @escaping @Sendable (String, [String: String], ToolCall) async throws -> ResourceContents
  ) {
    let all: ResourceTemplate = ResourceTemplate(
      pattern: URITemplate(template), name: name, about: about, type: type, options: options,
      read: read)
    change(.resources) { $0.templates.put(all) }
  }

  /// Lists more resources after those that were added, in place of an earlier such closure. `page`
  /// gets nil, or the cursor that the client has sent back. Entries are left out for callers that
  /// their template doesn't admit.
  public func listResources(
    _ page: @escaping @Sendable (_ cursor: String?, ToolCall) async throws -> ResourcePage
  ) {
    change(.resources) { $0.moreResources = page }
  }

  /// Tells clients that the closure of ``listResources(_:)`` has other entries now.
  public func resourceListChanged() { change(.resources) { _ in } }

  /// The resource at an address, or that of the first template that fits.
  func resource(at uri: String) -> Resource? {
    let lists: Lists = lists.read { $0 }
    if let resource = lists.resources[uri] { return resource }
    for template in lists.templates.items {
      guard let values = template.pattern.match(uri) else { continue }
      if values.values.contains(where: Self.leavesFolder) { return nil }
      let options: ListingOptions = lists.options(of: uri, servedBy: template)
      return Resource(uri: uri, name: "", about: nil, type: nil, options: options) {
        try await template.read(uri, values, $0)
      }
    }
    return nil
  }

  /// Whether a value would name another file than it seems to, if a program put it into a path.
  private static func leavesFolder(_ value: String) -> Bool {
    let segments = value.utf8.split { $0 == UInt8(ascii: "/") || $0 == UInt8(ascii: "\\") }
    return value.utf8.contains(0) || segments.contains { $0.elementsEqual("..".utf8) }
  }
}

extension ToolServer.Lists {
  /// A template's options, and the restrictions of the resources and templates whose data it may
  /// serve at this address. A later template that is less specific has none of that data.
  fileprivate func options(of uri: String, servedBy server: ResourceTemplate) -> ListingOptions {
    var options: ListingOptions = server.options
    if restricted.isEmpty, !templates.items.contains(where: \.options.isRestricted) {
      return options
    }
    let address = ResourceAddress(uri)
    for other in restricted[address.path] ?? [] where address.names(ResourceAddress(other)) {
      if let resource = resources[other] { options.restrict(by: resource.options) }
    }
    var isLater: Bool = false
    for other in templates.items {
      if other.key == server.key {
        isLater = true
      } else if other.options.isRestricted,
        !isLater || other.pattern.literalCount >= server.pattern.literalCount
          || !address.fits(server.pattern),
        other.pattern.match(uri) != nil || address.fits(other.pattern)
      {
        options.restrict(by: other.options)
      }
    }
    return options
  }
}

extension ToolClient {
  /// Begins the cursors of the program's own pages. The others begin with a digit.
  private static let cursorMark: String = "p"

  func listResources(_ request: Request) throws(ProtocolError) {
    let caller: ToolServer.Caller? = caller(of: request)
    guard let page = server.lists.read({ $0.moreResources }) else {
      return answer(request, try server.list(request, for: caller) ?? [:])
    }
    var cursor: String? = request.params?["cursor"]?.string
    var added: [JSON] = []
    if let own = cursor, own.utf8.starts(with: Self.cursorMark.utf8) {
      cursor = String(own.unicodeScalars.dropFirst())
    } else {
      let list: JSON = try server.list(request, for: caller) ?? [:]
      if case .some = list["nextCursor"] { return answer(request, list) }
      if case .array(let items)? = list["resources"] { added = items }
      cursor = nil
    }
    try serve(request, "the resources can't be listed") { [cursor, added, server] call in
      let found: ResourcePage = try await page(cursor, call)
      let admitted: [JSON] = found.entries.map(\.json).filter { entry in
        guard case .string(let uri)? = entry["uri"] else { return false }
        return server.resource(at: uri)?.options.admits(caller) != false
      }
      return request.page("resources", added + admitted, found.next.map { Self.cursorMark + $0 })
    }
  }
}
