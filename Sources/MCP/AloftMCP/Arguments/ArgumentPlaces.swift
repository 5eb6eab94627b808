/// Where a call has the value of each argument. Most tools have so few that it needs no allocation.
struct ArgumentPlaces {
  /// An empty range stands for an argument that was left out.
  private var first: InlineArray<8, Range<Int>> = .init(repeating: 0..<0)
  private var others: [Range<Int>] = []
  /// The argument that is expected next: most callers keep the order of the schema.
  private var next: Int = 0

  /// - Parameters:
  ///   - names: as ``JSON/spelling(of:)`` makes them.
  ///   - members: those of the object, if they are known.
  /// - Throws: if an argument is there twice, or one that isn't declared.
  @inline(never)
  mutating func find(
    _ names: [[UInt8]], in object: JSONText, _ members: MemberPlaces
  ) throws(ArgumentError) {
    if names.count > first.count {
      others = Array(repeating: 0..<0, count: names.count - first.count)
    }
    var isFitting: Bool = object.kind == .object
    if let count: Int = members.count {
      for index in 0..<count where isFitting { isFitting = note(members[index], of: object, names) }
    } else {
      object.visitMembers { name, value in
        isFitting = note((name, value), of: object, names)
        return isFitting
      }
    }
    guard isFitting else { throw ArgumentError("don't fit") }
  }

  /// False if the member is no argument, or has been there before.
  @inline(__always)
  private mutating func note(
    _ member: (name: Range<Int>, value: Range<Int>), of object: JSONText, _ names: [[UInt8]]
  ) -> Bool {
    if next == names.count { next = 0 }
    let isNext: Bool =
      unsafe !names.isEmpty && object.bytes.span.bytes.isEqual(member.name, names[next])
    guard let place: Int = isNext ? next : object.index(of: member.name, in: names),
      self[place] == nil
    else { return false }
    set(member.value, at: place)
    next = place + 1
    return true
  }

  @inline(__always)
  subscript(index: Int) -> Range<Int>? {
    let range: Range<Int> = index < first.count ? first[index] : others[index - first.count]
    return range.isEmpty ? nil : range
  }

  @inline(__always)
  private mutating func set(_ range: Range<Int>, at index: Int) {
    if index < first.count { first[index] = range } else { others[index - first.count] = range }
  }
}
