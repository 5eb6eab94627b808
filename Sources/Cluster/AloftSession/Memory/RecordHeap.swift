/// A binary heap of sessions' records by a key, least first. Each record is in it once at most.
struct RecordHeap {
  private struct Item {
    let key: UInt64
    let number: UInt32
  }

  private var items: RecordTable<Item> = .init(blank: Item(key: 0, number: 0))
  private var count: UInt32 = 0
  /// One more than each record's index in `items`; 0 if it has none.
  private var places: RecordTable<UInt32> = .init(blank: 0)

  var first: UInt32? { count == 0 ? nil : items[0].number }

  /// Adds the record, or gives it another key. Nil removes it.
  mutating func set(_ number: UInt32, key: UInt64?) {
    let place: UInt32 = places[number]
    guard let key else {
      guard place > 0 else { return }
      places[number] = 0
      count -= 1
      return place <= count ? settle(items[count], from: place - 1) : ()
    }
    if place > 0, items[place - 1].key == key { return }
    if place == 0 { count += 1 }
    settle(Item(key: key, number: number), from: (place == 0 ? count : place) - 1)
  }

  mutating func move(_ old: UInt32, to new: UInt32) {
    guard case let place = places[old], place > 0 else { return }
    places[old] = 0
    put(Item(key: items[place - 1].key, number: new), at: place - 1)
  }

  mutating func trim(above last: UInt32) {
    items.trim(above: count)
    places.trim(above: last)
  }

  /// Moves the free place up or down until the item belongs there.
  private mutating func settle(_ item: Item, from start: UInt32) {
    var index: UInt32 = start
    while index > 0, items[(index - 1) / 2].key > item.key {
      put(items[(index - 1) / 2], at: index)
      index = (index - 1) / 2
    }
    while case var child = 2 * index + 1, child < count {
      if child + 1 < count, items[child + 1].key < items[child].key { child += 1 }
      guard items[child].key < item.key else { break }
      put(items[child], at: index)
      index = child
    }
    put(item, at: index)
  }

  private mutating func put(_ item: Item, at index: UInt32) {
    items[index] = item
    places[item.number] = index + 1
  }
}
