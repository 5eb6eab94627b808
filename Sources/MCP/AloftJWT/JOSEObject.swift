import FoundationEssentials

/// The JSON object of a header, a key or claims. Members are decoded when they are asked for, so
/// one that nobody needs can't make it invalid.
struct JOSEObject: Decodable {
  private struct Name: CodingKey {
    let stringValue: String
    var intValue: Int? { nil }

    init(stringValue: String) { self.stringValue = stringValue }
    init?(intValue: Int) { nil }
  }

  /// Nil for an element of an array that is no object.
  private let members: KeyedDecodingContainer<Name>?

  init(from decoder: any Decoder) { members = try? decoder.container(keyedBy: Name.self) }

  /// Nil unless the bytes are a JSON object.
  init?(json: [UInt8]) {
    guard let object = try? JSONDecoder().decode(Self.self, from: Data(json)), object.members != nil
    else { return nil }
    self = object
  }

  /// Also nil if a name is there twice, as RFC 7515 and RFC 7519 permit in their sections 4. The
  /// decoder would take the first value, which they forbid.
  init?(uniqueNamesIn json: [UInt8]) {
    // The decoder also reads UTF-16 and UTF-32, in which the count would be wrong.
    guard !json.contains(0), let object = Self(json: json),
      object.names.count == Self.memberCount(of: json)
    else { return nil }
    self = object
  }

  /// The colons of a valid object that are outside its strings and inner objects.
  private static func memberCount(of json: [UInt8]) -> Int {
    var rest: ArraySlice<UInt8> = json[...]
    var isInString: Bool = false
    var depth: Int = 0
    var count: Int = 0
    while let byte = rest.popFirst() {
      switch UnicodeScalar(byte) {
      case "\\": rest = rest.dropFirst()
      case "\"": isInString.toggle()
      case "{" where !isInString: depth += 1
      case "}" where !isInString: depth -= 1
      case ":" where !isInString && depth == 1: count += 1
      default: break
      }
    }
    return count
  }

  var names: [String] { members?.allKeys.map(\.stringValue) ?? [] }

  func has(_ name: String) -> Bool { members?.contains(Name(stringValue: name)) == true }

  /// Nil if the member is missing or null. Throws if it has another type.
  func value<Value: Decodable>(_ name: String, as type: Value.Type) throws -> Value? {
    try members?.decodeIfPresent(type, forKey: Name(stringValue: name))
  }

  /// Nil unless the member is a string.
  func string(_ name: String) -> String? { try? value(name, as: String.self) }

  /// The values at a path. A dot leads into an object or is a part of a name, and all readings
  /// count. Nil if a value on the way is no object, and no other reading leads anywhere.
  func values(at path: String) -> [ClaimValue]? {
    var found: [ClaimValue] = (try? value(path, as: ClaimValue.self)).map { [$0] } ?? []
    var isBlocked: Bool = false
    for dot in path.indices where path[dot] == "." {
      guard let inner = try? value(String(path[..<dot]), as: Self.self) else { continue }
      let rest = String(path[dot...].dropFirst())
      let more: [ClaimValue]? = inner.members == nil ? nil : inner.values(at: rest)
      isBlocked = isBlocked || more == nil
      found += more ?? []
    }
    return isBlocked && found.isEmpty ? nil : found
  }

  /// The elements of an array that are strings.
  func strings(_ name: String) -> [String] {
    struct Element: Decodable {
      let string: String?
      init(from decoder: any Decoder) { string = try? String(from: decoder) }
    }
    return (try? value(name, as: [Element].self))?.compactMap(\.string) ?? []
  }
}
