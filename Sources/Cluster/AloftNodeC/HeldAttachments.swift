import AloftAtomics

/// What a handle keeps of its attachments, by the numbers that the application has. Numbers are
/// consecutive, so neighbours share a page, and an attachment takes little more than a word.
struct HeldAttachments {
  private static var pageLength: UInt64 { 16 }

  private var pages: ShardedDictionary<UInt64, [AnyObject?]> = .init()

  var isEmpty: Bool { pages.count == 0 }

  func contains(_ number: UInt64) -> Bool {
    pages[number / Self.pageLength]?[Int(number % Self.pageLength)] != nil
  }

  /// Returns what the number had before. Nil removes it.
  @discardableResult
  mutating func replace(_ number: UInt64, by attachment: AnyObject?) -> AnyObject? {
    let (key, place): (UInt64, UInt64) = number.quotientAndRemainder(dividingBy: Self.pageLength)
    var page: [AnyObject?] =
      pages.removeValue(forKey: key) ?? Array(repeating: nil, count: Int(Self.pageLength))
    let former: AnyObject? = exchange(&page[Int(place)], with: attachment)
    if page.contains(where: { $0 != nil }) { pages[key] = page }
    return former
  }

  /// Removes and returns about a thousand; none once it is empty.
  mutating func takeSome() -> [AnyObject] {
    let keys = Array(pages.shards.lazy.flatMap(\.keys).prefix(64))
    return keys.flatMap { pages.removeValue(forKey: $0) ?? [] }.compactMap { $0 }
  }
}
