/// A member's name or an element's index.
package struct PathKey: CodingKey {
  package let stringValue: String
  package let intValue: Int?

  package init(stringValue: String) { (self.stringValue, intValue) = (stringValue, nil) }
  package init(intValue: Int) { (stringValue, self.intValue) = (String(intValue), intValue) }

  /// "lines[0].price".
  package static func place(_ path: [any CodingKey]) -> String {
    var place: String = ""
    for key in path {
      if let index = (key as? PathKey)?.intValue {
        place += "[\(index)]"
      } else {
        place += (place.isEmpty ? "" : ".") + key.stringValue.prefix(60)
      }
    }
    return place
  }
}
