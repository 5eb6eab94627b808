internal import AloftHTTPCodec

/// What a tool answers. A tool may also return a string, which is sent as text, or any `Encodable`
/// value, which is sent as structured content and, for models that read text alone, as text.
public struct ToolResult: Sendable {
  /// What the model reads.
  public var content: [Content] {
    get { onlyText.map { [.text($0)] } ?? parts }
    set {
      onlyText = nil
      parts = newValue
    }
    _modify {
      if let text: String = onlyText.take() { parts = [.text(text)] }
      yield &parts
    }
  }
  /// What programs read.
  public var structured: JSON?
  /// Whether the call failed. The content then says why, for the model to try another way.
  public var isError: Bool
  /// An object that is sent as `_meta`: for the client's program, and not for the model.
  public var meta: JSON?
  /// In place of `parts`: the string that a tool has returned needs no array.
  private var onlyText: String?
  private var parts: [Content]

  /// A result of these parts.
  public init(_ content: [Content], structured: JSON? = nil, isError: Bool = false) {
    parts = content
    self.structured = structured
    self.isError = isError
  }

  @inline(__always)
  private init(text: String) {
    onlyText = text
    parts = []
    isError = false
  }

  /// Its text, if that is all there is to it.
  @inline(__always)
  var bareText: String? {
    guard case .none = meta, case .none = structured, !isError else { return nil }
    if parts.count == 1, case .text(let text) = parts[0] { return text }
    return onlyText
  }

  /// A call that failed, with the reason.
  public static func failure(_ reason: String) -> ToolResult {
    ToolResult([.text(reason)], isError: true)
  }

  @specialized(where Value == String)
  @specialized(where Value == Int)
  @specialized(where Value == Double)
  static func of<Value: Encodable>(_ value: Value) throws -> ToolResult {
    if let text = value as? String { return ToolResult(text: text) }
    return try of(json: JSON(value))
  }

  @inline(never)
  private static func of(json: JSON) -> ToolResult {
    // Clients before 2026 take an object alone.
    let structured: JSON =
      switch json {
      case .object: json
      case .text(let text) where text.kind == .object: json
      default: ["result": json]
      }
    return ToolResult([.text(json.text)], structured: structured)
  }

  /// The `_meta` of a result's `json`, which has it first, and the other members.
  static func splittingMeta(_ result: JSON) -> (meta: JSON, rest: JSON)? {
    guard case .text(let text) = result, text.bytes[text.range].starts(with: #"{"_meta":"#.utf8),
      case .object(let members) = result.adding([])
    else { return nil }
    return (members[0].value, .object(Array(members.dropFirst())))
  }

  /// The size of its texts, without escapes.
  var textBytes: Int {
    parts.reduce(onlyText?.utf8.count ?? 0) { size, part in
      if case .text(let text) = part { size + text.utf8.count } else { size }
    }
  }

  var json: JSON {
    var out: [UInt8] = []
    out.reserveCapacity(128 + textBytes)
    write(to: &out)
    return .text(JSONText(bytes: out, range: 0..<out.count))
  }

  static var beforeBareText: StaticString { #"{"content":[{"type":"text","text":"# }
  static var afterBareText: StaticString { #"}],"isError":false}"# }

  /// Without a tree of values, which costs more than most results.
  func write(to out: inout [UInt8]) {
    if let text: String = bareText {
      out.append(Self.beforeBareText)
      JSONWriter.compact.write(text, to: &out)
      return out.append(Self.afterBareText)
    }
    let content: [Content] = content
    if let meta {
      out.append(#"{"_meta":"#)
      meta.write(to: &out)
      out.append(#","content":["#)
    } else {
      out.append(#"{"content":["#)
    }
    for index in content.indices {
      if index > 0 { out.append(UInt8(ascii: ",")) }
      if case .text(let text) = content[index] {
        out.append(#"{"type":"text","text":"#)
        JSONWriter.compact.write(text, to: &out)
        out.append(UInt8(ascii: "}"))
      } else {
        content[index].json.write(to: &out)
      }
    }
    out.append(UInt8(ascii: "]"))
    if let structured {
      out.append(#","structuredContent":"#)
      structured.write(to: &out)
    }
    out.append(isError ? #","isError":true}"# : #","isError":false}"#)
  }
}

/// A part of a result or of a prompt's message.
public enum Content: Sendable, Equatable {
  /// A text.
  case text(String)
  /// A picture, with its MIME type.
  case image([UInt8], type: String)
  /// Sound, with its MIME type.
  case audio([UInt8], type: String)
  /// A resource, whole.
  case resource(ResourceContents)
  /// A resource that the client may read.
  case link(uri: String, name: String)

  var json: JSON {
    switch self {
    case .text(let text): ["type": "text", "text": .string(text)]
    case .image(let bytes, let type):
      ["type": "image", "data": .string(Base64.encode(bytes)), "mimeType": .string(type)]
    case .audio(let bytes, let type):
      ["type": "audio", "data": .string(Base64.encode(bytes)), "mimeType": .string(type)]
    case .resource(let contents): ["type": "resource", "resource": contents.json]
    case .link(let uri, let name):
      ["type": "resource_link", "uri": .string(uri), "name": .string(name)]
    }
  }
}

/// What is in a resource.
public struct ResourceContents: Sendable {
  enum Body: Sendable {
    case text(String)
    case bytes([UInt8])
  }

  /// The resource's address.
  public let uri: String
  /// Its MIME type, where it is known.
  public let type: String?
  /// An object that is sent as `_meta`, as for the page of an MCP App.
  public var meta: JSON?
  let body: Body

  /// A text.
  public init(uri: String, text: String, type: String? = nil) {
    self.uri = uri
    self.type = type
    body = .text(text)
  }

  /// Bytes, which are sent in base 64.
  public init(uri: String, bytes: [UInt8], type: String? = nil) {
    self.uri = uri
    self.type = type
    body = .bytes(bytes)
  }

  var json: JSON {
    let (name, value) =
      switch body {
      case .text(let text): ("text", text)
      case .bytes(let bytes): ("blob", Base64.encode(bytes))
      }
    return .members(
      ("uri", uri.json), ("mimeType", type?.json), (name, value.json), ("_meta", meta))
  }
}
