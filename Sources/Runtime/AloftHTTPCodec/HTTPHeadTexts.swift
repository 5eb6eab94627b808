/// The texts of a request's head as C wants them: one behind the other, each with a zero byte.
package struct HTTPHeadTexts {
  package private(set) var bytes: [UInt8] = []
  /// Where the texts begin.
  package private(set) var (path, host) = (0, 0)
  package private(set) var query: Int?
  package private(set) var fields: [(name: Int, value: Int)] = []

  package init() {}

  /// Takes the place of what was there. The method is at the beginning.
  package mutating func read(_ head: HTTPRequestHead) {
    bytes.removeAll(keepingCapacity: true)
    fields.removeAll(keepingCapacity: true)
    bytes.append(contentsOf: head.method.name.utf8)
    bytes.append(0)
    path = add(head.pathRange, head)
    if head.hasNoPath { bytes.replaceSubrange(path..., with: [UInt8(ascii: "/"), 0]) }
    let (pathEnd, targetEnd) = (head.pathRange.upperBound, head.targetRange.upperBound)
    query = pathEnd < targetEnd ? add(pathEnd + 1..<targetEnd, head) : nil
    host = add(head.authorityRange.isEmpty ? head.hostRange : head.authorityRange, head)
    for mark in head.fields.marks {
      fields.append((add(Range(mark.name), head), add(Range(mark.value), head)))
    }
  }

  private mutating func add(_ range: Range<Int>, _ head: HTTPRequestHead) -> Int {
    let start = bytes.count
    bytes.append(contentsOf: head.fields.bytes[range])
    bytes.append(0)
    return start
  }
}
