/// What a server offers under a name that it has to itself.
protocol Offer: Sendable {
  /// The name, or the address.
  var key: String { get }
  /// As it is listed.
  var json: JSON { get }
  var options: ListingOptions { get }
}

/// Offers in the order in which they were added. Finding, adding and removing one takes no longer
/// the more there are.
struct OfferList<Item: Offer>: Sendable {
  private var all: [(order: Int, item: Item)] = []
  private var orders: [String: Int] = [:]
  private var last = 0

  var count: Int { all.count }

  var items: some Sequence<Item> { all.lazy.map(\.item) }

  subscript(_ key: String) -> Item? { place(of: key).map { all[$0].item } }

  /// Adds an offer, or puts it in the place of one with the same key.
  mutating func put(_ item: Item) {
    if let place = place(of: item.key) {
      all[place].item = item
    } else {
      last += 1
      orders[item.key] = last
      all.append((last, item))
    }
  }

  mutating func remove(_ key: String) {
    guard let place = place(of: key) else { return }
    orders[key] = nil
    all.remove(at: place)
  }

  private func place(of key: String) -> Int? {
    guard let order = orders[key] else { return nil }
    var (low, high) = (0, all.count - 1)
    while low < high {
      let middle = (low + high) / 2
      if all[middle].order < order { low = middle + 1 } else { high = middle }
    }
    return low
  }

  /// The offers from a cursor on, and the cursor that follows them; nil if it is none.
  ///
  /// A cursor names the last offer that was listed, so that none is left out when others are added
  /// or removed meanwhile, and its place, for the case that it is the one that was removed.
  func page(
    from cursor: String?, max: Int = 500, for caller: ToolServer.Caller? = nil
  ) -> (items: [JSON], next: String?)? {
    var first = 0
    if let cursor {
      let parts = cursor.split(separator: " ", maxSplits: 1)
      guard let number = parts.first.flatMap({ Int($0) }), number >= 0 else { return nil }
      if parts.count == 2 {
        first = place(of: String(parts[1])).map { $0 + 1 } ?? Swift.max(number - 1, 0)
      } else {
        first = number
      }
      guard first <= all.count || parts.count == 2 else { return nil }
    }
    first = min(first, all.count)
    var shown: [Int] = []
    var next: String?
    for place in first..<all.count where all[place].item.options.admits(caller) {
      if shown.count == max, let last = shown.last {
        next = "\(last + 1) \(all[last].item.key)"
        break
      }
      shown.append(place)
    }
    return (shown.map { all[$0].item.json }, next)
  }
}
