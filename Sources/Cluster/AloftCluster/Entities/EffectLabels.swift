import AloftMembership

/// The names that a typed entity gives an effect, so that a node can queue it without decoding it.
package struct EffectLabels: Sendable {
  private static var charactersMax: Int { 200 }

  /// The name of its type. No effect of another type may run in its place.
  package let type: String
  /// The name by which a node limits the effects that run at once.
  let group: String
  /// The name of its enum's case, from which its ID derives. It isn't stored.
  let caseName: String

  /// Only the first 200 characters of a group's name count.
  package init(type: String, group: String, caseName: String) {
    (self.type, self.caseName) = (type, caseName)
    self.group =
      group.utf8.count > Self.charactersMax ? "\(group.prefix(Self.charactersMax))" : group
  }

  init(_ reader: inout ByteReader) throws(MalformedBytes) {
    type = String(decoding: try reader.counted() ?? [], as: UTF8.self)
    group = String(decoding: try reader.counted() ?? [], as: UTF8.self)
    caseName = ""
  }

  var byteCount: Int { 8 + type.utf8.count + group.utf8.count }

  func write(to writer: inout ByteWriter) {
    for text in [type, group] { writer.put(counted: Array(text.utf8)) }
  }
}
