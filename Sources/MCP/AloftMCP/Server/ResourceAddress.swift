internal import AloftSystem

/// A resource's URI without the differences that a template's closure may ignore: percent encoding,
/// dot segments, empty segments, the order of the query, and the fragment.
struct ResourceAddress: Sendable {
  /// With its colon.
  private let scheme: String
  private let segments: String
  private let query: String
  private let parameters: Set<String>

  /// The same for all spellings of an address, whatever their queries.
  var path: String { scheme + segments }

  init(_ uri: String) {
    let whole: Substring.UTF8View = uri[...].utf8.prefix { $0 != UInt8(ascii: "#") }
    let path: Substring.UTF8View = whole.prefix { $0 != UInt8(ascii: "?") }
    let start = path.firstIndex(of: UInt8(ascii: ":")).map(path.index(after:)) ?? path.startIndex
    var kept: [ArraySlice<UInt8>] = []
    for segment in Self.decode(path[start...]).split(separator: UInt8(ascii: "/")) {
      if segment.elementsEqual("..".utf8) {
        _ = kept.popLast()
      } else if !segment.elementsEqual(".".utf8) {
        kept.append(segment)
      }
    }
    scheme = String(decoding: path[..<start], as: UTF8.self)
    segments = kept.map(Self.encode).joined(separator: "/")
    query = String(decoding: whole[path.endIndex...], as: UTF8.self)
    let pairs = whole[path.endIndex...].dropFirst().split(separator: UInt8(ascii: "&"))
    parameters = Set(pairs.map { String(decoding: Self.decode($0), as: UTF8.self) })
  }

  /// Whether this is the other address, maybe with further parameters.
  func names(_ other: ResourceAddress) -> Bool {
    path == other.path && other.parameters.isSubset(of: parameters)
  }

  /// Whether a usual spelling of it fits a template.
  func fits(_ template: URITemplate) -> Bool {
    ["", "/", "//", "///"].contains { (slashes: String) in
      let plain: String = scheme + slashes + segments
      return [plain, plain + "/", plain + query].contains { template.match($0) != nil }
    }
  }

  private static func decode(_ text: Substring.UTF8View) -> [UInt8] {
    URITemplate.decode(Substring(text)).map { Array($0.utf8) } ?? Array(text)
  }

  private static func encode(_ segment: ArraySlice<UInt8>) -> String {
    segment.percentEncoded { 0x21..<0x7F ~= $0 && $0 != UInt8(ascii: "%") }
  }
}
