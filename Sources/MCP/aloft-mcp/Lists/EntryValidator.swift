import AloftMCP

/// Holds an entry of a list against the specification's schema. Clients refuse a whole list for one
/// invalid entry, which at the merged endpoint would cost them the entries of all servers.
struct EntryValidator {
  /// Clients' parsers recurse, and limit the depth of the whole message.
  private static let depthMax: Int = 100

  private let kind: ListKind
  /// The members that were replaced or removed. A null stands for an absent one, and isn't named.
  private(set) var mended: [String] = []

  init(_ kind: ListKind) { self.kind = kind }

  /// - Returns: the entry, mended if necessary.
  /// - Throws: why it can't be mended.
  mutating func validate(_ json: JSON) throws(Complaint) -> JSON {
    guard let text = try? JSONScanner.checkMessage(json.bytes, depthMax: Self.depthMax) else {
      throw Complaint("it is nested more than \(Self.depthMax) deep")
    }
    guard let key = text[kind.key]?.string, !key.isEmpty else {
      throw Complaint("it has no \"\(kind.key)\"")
    }
    if kind == .tasks { return json }
    if kind == .resources, !Self.hasScheme(key) { throw Complaint("its URI has no scheme") }
    var entry: JSON = keepValid(in: text, Self.isValid)
    if entry["name"] == nil {
      if !mended.contains("name") { mended.append("name") }
      entry = entry.with("name", key.json)
    }
    if let annotations = text["annotations"], annotations.kind == .object {
      entry = entry.with("annotations", keepValid(in: annotations, Self.isValidAnnotation))
    }
    if kind == .prompts, entry["arguments"] != nil, let all = text["arguments"]?.elements {
      entry = entry.with("arguments", .array(all.map { keepValid(in: $0, Self.isValid) }))
    }
    guard kind == .tools else { return entry }
    if let output = text["outputSchema"], output["type"]?.string == "object" {
      entry = entry.with("outputSchema", objectSchema(output))
    }
    return entry.with("inputSchema", try inputSchema(text["inputSchema"]))
  }

  private mutating func inputSchema(_ schema: JSONText?) throws(Complaint) -> JSON {
    guard let schema, schema.kind != .null, schema.text != "[]" else {
      mended.append("inputSchema")
      return ["type": "object"]
    }
    let type: JSONText? = schema["type"]
    if type?.string == "object" { return objectSchema(schema) }
    let allowsObject: Bool = type?.elements.contains { $0.string == "object" } ?? true
    guard schema.kind == .object, allowsObject || type?.kind == .null else {
      throw Complaint("its \"inputSchema\" must have the type \"object\"")
    }
    mended.append("inputSchema")
    return objectSchema(schema).with("type", "object")
  }

  private mutating func objectSchema(_ schema: JSONText) -> JSON {
    let valid: JSON = keepValid(in: schema) { name, value in
      switch name {
      case "$schema": value.kind == .string
      case "properties": value.kind == .object
      case "required": Self.isArray(value) { $0.kind == .string }
      default: true
      }
    }
    let properties: [(name: String, value: JSONText)] = schema["properties"]?.members ?? []
    let odd: [JSONText] = properties.map(\.value).filter { $0.kind != .object }
    if odd.isEmpty { return valid }
    if odd.contains(where: { $0.kind != .boolean }) { mended.append("properties") }
    // `true` and `false` are schemas, but legacy revisions want their equivalents as objects.
    let objects: [JSON.Member] = properties.map { name, value in
      (name, value.kind == .object ? .text(value) : value.boolean == false ? ["not": [:]] : [:])
    }
    return valid.with("properties", .object(objects))
  }

  private mutating func keepValid(in object: JSONText, _ isValid: (String, JSONText) -> Bool)
    -> JSON
  {
    var kept: JSON = .text(object)
    for (name, value) in object.members where !isValid(name, value) {
      kept = kept.with(name, nil)
      if value.kind != .null, !mended.contains(name) { mended.append(name) }
    }
    return kept
  }

  private static func isValid(_ name: String, _ value: JSONText) -> Bool {
    switch name {
    case "name", "title", "description", "mimeType": value.kind == .string
    case "_meta", "annotations", "outputSchema": value.kind == .object
    case "required": value.kind == .boolean
    case "size": value.integer != nil
    case "arguments": isArray(value) { $0["name"]?.kind == .string }
    case "icons": isArray(value) { $0["src"] != nil && $0.members.allSatisfy(isValidInIcon) }
    case "execution":
      value.kind == .object
        && value["taskSupport"].map { ["forbidden", "optional", "required"].contains($0.string) }
          != false
    default: true
    }
  }

  private static func isValidInIcon(_ name: String, _ value: JSONText) -> Bool {
    switch name {
    case "src", "mimeType": value.kind == .string
    case "sizes": isArray(value) { $0.kind == .string }
    case "theme": ["light", "dark"].contains(value.string)
    default: true
    }
  }

  private static func isValidAnnotation(_ name: String, _ value: JSONText) -> Bool {
    switch name {
    case "title", "lastModified": value.kind == .string
    case "readOnlyHint", "destructiveHint", "idempotentHint", "openWorldHint":
      value.kind == .boolean
    case "audience": isArray(value) { ["user", "assistant"].contains($0.string) }
    case "priority": (0.0...1.0).contains(value.number ?? -1)
    default: true
    }
  }

  private static func isArray(_ value: JSONText, of isValid: (JSONText) -> Bool) -> Bool {
    value.kind == .array && value.elements.allSatisfy(isValid)
  }

  /// RFC 3986, 3.1.
  private static func hasScheme(_ uri: String) -> Bool {
    let scheme: Substring = uri.prefix {
      $0.isASCII && ($0.isLetter || $0.isNumber || "+-.".contains($0))
    }
    return scheme.first?.isLetter == true && uri[scheme.endIndex...].first == ":"
  }
}
