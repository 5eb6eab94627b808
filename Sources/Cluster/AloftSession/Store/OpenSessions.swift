internal import AloftMembership

/// The open sessions of each principal, kept so that a page of them in the order of their IDs costs
/// about as much as the page, however many the principal and the others have.
///
/// A principal's sessions are an unordered chain through their records. A chain that gets long is
/// split by the next six bits of the IDs. Sessions with the names of topics have a root of their
/// own, because they are also listed without the rest of their principal's.
///
/// Source: Heinz, Zobel and Williams, "Burst tries", 2002.
struct OpenSessions {
  /// A chain, or a node with 64 further buckets.
  struct Bucket {
    fileprivate static var nodeBit: UInt32 { 1 << 31 }

    /// The first record, or the node's first bucket with `nodeBit`; 0 if it is empty.
    var first: UInt32 = 0
    /// Not less than the number of its sessions.
    var count: UInt32 = 0

    fileprivate var node: UInt32? { first & Self.nodeBit == 0 ? nil : first ^ Self.nodeBit }
  }

  /// What a list asks for, and what it has found.
  struct Page {
    let after: SessionID?
    let countMax: Int
    /// Whether the sessions with this place in their IDs are wanted.
    let hasPlace: (UInt16) -> Bool
    let isListed: (UInt32) -> Bool
    /// In no order. The first `countMax` of the list are among them.
    var ids: [SessionID] = []
    var recordsVisited: Int = 0
  }

  private static var chainMax: UInt32 { 512 }
  private static var fanOut: UInt32 { 64 }
  private static var digitBits: Int { 6 }
  private static var depthMax: Int { 64 / digitBits }
  private static var placeShift: Int { 49 }

  var topics: Bucket = .init()
  private var buckets: RecordTable<Bucket> = .init(blank: Bucket())
  private var bucketCount: UInt32 = 0
  private var freeNodes: [UInt32] = []

  /// The leading bits of an ID, in the order of `precedes`.
  private static func key(place: UInt16, high: UInt64) -> UInt64 {
    UInt64(place) << placeShift | high >> (64 - placeShift)
  }

  private static func shift(_ depth: Int) -> Int { 64 - digitBits * (depth + 1) }

  private static func digit(_ record: SessionRecord, _ depth: Int) -> UInt32 {
    UInt32(truncatingIfNeeded: key(place: record.place, high: record.high) >> shift(depth)) % fanOut
  }

  /// Returns the bucket with the session in it.
  mutating func insert(
    _ number: UInt32, into bucket: Bucket, depth: Int = 0, _ records: borrowing Slab<SessionRecord>
  ) -> Bucket {
    if let node: UInt32 = bucket.node {
      let child: UInt32 = node + Self.digit(records[number], depth)
      buckets[child] = insert(number, into: buckets[child], depth: depth + 1, records)
      return Bucket(first: bucket.first, count: bucket.count + 1)
    }
    records[number].previousOfPrincipal = 0
    records[number].nextOfPrincipal = bucket.first
    if bucket.first != 0 { records[bucket.first].previousOfPrincipal = number }
    guard bucket.count >= Self.chainMax, depth < Self.depthMax else {
      return Bucket(first: number, count: bucket.count + 1)
    }
    var split = Bucket(first: takeNode() | Bucket.nodeBit)
    var next: UInt32 = number
    while next != 0 {
      let current: UInt32 = next
      next = records[current].nextOfPrincipal
      split = insert(current, into: split, depth: depth, records)
    }
    return split
  }

  private mutating func takeNode() -> UInt32 {
    if let node: UInt32 = freeNodes.popLast() { return node }
    bucketCount += Self.fanOut
    return bucketCount - Self.fanOut
  }

  /// Returns the bucket without the session, which must be in it.
  mutating func remove(
    _ number: UInt32, from bucket: Bucket, depth: Int = 0, _ records: borrowing Slab<SessionRecord>
  ) -> Bucket {
    var rest = Bucket(first: bucket.first, count: bucket.count - 1)
    if let node: UInt32 = bucket.node {
      let child: UInt32 = node + Self.digit(records[number], depth)
      buckets[child] = remove(number, from: buckets[child], depth: depth + 1, records)
      guard buckets[child].first == 0,
        (node..<node + Self.fanOut).allSatisfy({ buckets[$0].first == 0 })
      else { return rest }
      freeNodes.append(node)
      return Bucket()
    }
    let previous: UInt32 = records[number].previousOfPrincipal
    let next: UInt32 = records[number].nextOfPrincipal
    assert((previous == 0) == (bucket.first == number), "a session is in another chain")
    if previous == 0 { rest.first = next } else { records[previous].nextOfPrincipal = next }
    if next != 0 { records[next].previousOfPrincipal = previous }
    return rest
  }

  /// The bucket's sessions, unless it has been split.
  static func chain(of bucket: Bucket, _ records: borrowing Slab<SessionRecord>) -> [UInt32] {
    var numbers: [UInt32] = []
    var next: UInt32 = bucket.node == nil ? bucket.first : 0
    while next != 0 {
      numbers.append(next)
      next = records[next].nextOfPrincipal
    }
    return numbers
  }

  /// Adds whole chains to the page, in order, until it is full.
  func fill(
    _ page: inout Page, from bucket: Bucket, depth: Int = 0, prefix: UInt64 = 0,
    _ records: borrowing Slab<SessionRecord>
  ) {
    for number in Self.chain(of: bucket, records) {
      let id: SessionID = records[number].id
      page.recordsVisited += 1
      if page.after?.precedes(id) ?? true, page.hasPlace(id.place), page.isListed(number) {
        page.ids.append(id)
      }
    }
    guard let node: UInt32 = bucket.node else { return }
    let start: UInt64 = page.after.map { Self.key(place: $0.place, high: $0.high) } ?? 0
    for digit in 0..<Self.fanOut where page.ids.count < page.countMax {
      let child: Bucket = buckets[node + digit]
      let lowest: UInt64 = prefix | UInt64(digit) << Self.shift(depth)
      let highest: UInt64 = lowest | ~(UInt64.max << Self.shift(depth))
      let places = UInt16(lowest >> Self.placeShift)...UInt16(highest >> Self.placeShift)
      guard child.first != 0, highest >= start, places.contains(where: page.hasPlace) else {
        continue
      }
      fill(&page, from: child, depth: depth + 1, prefix: lowest, records)
    }
  }
}
