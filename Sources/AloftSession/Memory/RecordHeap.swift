/// A binary heap of sessions' records by a key, least first. Each record is in it once at most.
struct RecordHeap {
  private struct Item {
    let key: UInt64
    let number: UInt32
  }

  private var items: [Item] = []
  /// One more than each record's index in `items`; 0 if it has none.
  private var places: RecordTable<UInt32> = .init(blank: 0)

  var first: UInt32? { items.first?.number }

  /// Adds the record, or gives it another key. Nil removes it.
  mutating func set(_ number: UInt32, key: UInt64?) {
    var index = Int(places[number]) - 1
    guard let key else {
      guard index >= 0 else { return }
      places[number] = 0
      let last: Item = items.removeLast()
      return index < items.count ? settle(last, from: index) : ()
    }
    if index >= 0, items[index].key == key { return }
    let item = Item(key: key, number: number)
    if index < 0 {
      index = items.count
      items.append(item)
    }
    settle(item, from: index)
  }

  /// Moves the free place up or down until the item belongs there.
  private mutating func settle(_ item: Item, from start: Int) {
    var index: Int = start
    while index > 0, items[(index - 1) / 2].key > item.key {
      put(items[(index - 1) / 2], at: index)
      index = (index - 1) / 2
    }
    while case var child = 2 * index + 1, child < items.count {
      if child + 1 < items.count, items[child + 1].key < items[child].key { child += 1 }
      guard items[child].key < item.key else { break }
      put(items[child], at: index)
      index = child
    }
    put(item, at: index)
  }

  private mutating func put(_ item: Item, at index: Int) {
    items[index] = item
    places[item.number] = UInt32(index + 1)
  }
}
