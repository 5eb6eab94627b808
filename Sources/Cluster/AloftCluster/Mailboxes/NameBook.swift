import AloftQueue

/// The names of one node, each with its mailbox.
///
/// Hundreds of thousands of names may be added and removed while a loop has other work, so a single
/// change must not move many entries: a name's place is in one of 256 dictionaries, which grow one
/// at a time, and the names of a mailbox are a list through the entries. Places don't change, so
/// that an iteration can be interrupted and continued (`next`).
package struct NameBook {
  package typealias Name = [UInt8]

  private struct Entry {
    /// Empty when the place is free.
    var name: Name
    var mailbox: UInt64
    /// Neighbours in the list of the mailbox's names, or the next free place; -1 for none.
    var next: Int32
    var previous: Int32
  }

  private static let shards = 256
  private static let pageSize = 4_096

  private var places = [[Name: Int32]](repeating: [:], count: Self.shards)
  /// In pages, so that growing copies none of them.
  private var pages: [[Entry]] = []
  private var firstFree: Int32 = -1
  /// By mailbox, the place of the first of its names.
  private var heads = [[UInt64: Int32]](repeating: [:], count: Self.shards)
  package private(set) var count = 0

  package init() {}

  private static func shard(_ name: Name) -> Int {
    // FNV-1a (Fowler, Noll, Vo).
    var hash: UInt32 = 0x811C_9DC5
    for byte in name { hash = (hash ^ UInt32(byte)) &* 0x0100_0193 }
    return Int((hash ^ hash >> 16) & 0xFF)
  }

  private static func shard(_ mailbox: UInt64) -> Int {
    Int((mailbox ^ mailbox >> 24 ^ mailbox >> 48) & 0xFF)
  }

  private subscript(place: Int32) -> Entry {
    get { pages[Int(place) / Self.pageSize][Int(place) % Self.pageSize] }
    _modify { yield &pages[Int(place) / Self.pageSize][Int(place) % Self.pageSize] }
  }

  /// The mailbox of a name.
  package subscript(name: Name) -> UInt64? {
    places[Self.shard(name)][name].map { self[$0].mailbox }
  }

  /// Adds a name that isn't in the book.
  package mutating func insert(_ name: Name, _ mailbox: UInt64) {
    let head = heads[Self.shard(mailbox)][mailbox] ?? -1
    let entry = Entry(name: name, mailbox: mailbox, next: head, previous: -1)
    let place: Int32
    if firstFree >= 0 {
      place = firstFree
      firstFree = self[place].next
      self[place] = entry
    } else {
      if pages.last.map({ $0.count == Self.pageSize }) ?? true {
        pages.append([])
        pages[pages.count - 1].reserveCapacity(Self.pageSize)
      }
      pages[pages.count - 1].append(entry)
      place = Int32((pages.count - 1) * Self.pageSize + pages[pages.count - 1].count - 1)
    }
    if head >= 0 { self[head].previous = place }
    heads[Self.shard(mailbox)][mailbox] = place
    places[Self.shard(name)][name] = place
    count += 1
  }

  package mutating func remove(_ name: Name) {
    guard let place = places[Self.shard(name)].removeValue(forKey: name) else { return }
    let entry = self[place]
    if entry.next >= 0 { self[entry.next].previous = entry.previous }
    if entry.previous >= 0 {
      self[entry.previous].next = entry.next
    } else {
      heads[Self.shard(entry.mailbox)][entry.mailbox] = entry.next >= 0 ? entry.next : nil
    }
    self[place] = Entry(name: [], mailbox: 0, next: firstFree, previous: -1)
    firstFree = place
    count -= 1
  }

  /// One of the names of a mailbox.
  package func name(of mailbox: UInt64) -> Name? {
    heads[Self.shard(mailbox)][mailbox].map { self[$0].name }
  }

  /// The first name from a place on, and the next place.
  package func next(from start: Int) -> (name: Name, mailbox: UInt64, end: Int)? {
    var place = start
    while true {
      let (page, offset) = place.quotientAndRemainder(dividingBy: Self.pageSize)
      guard page < pages.count, offset < pages[page].count else { return nil }
      place += 1
      let entry = pages[page][offset]
      if !entry.name.isEmpty { return (entry.name, entry.mailbox, place) }
    }
  }
}
