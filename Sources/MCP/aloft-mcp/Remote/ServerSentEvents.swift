/// Parses a `text/event-stream` (HTML Standard, section 9.2.6).
struct ServerSentEvents {
  struct Event {
    let name: String
    let data: LineSplitter.Line
  }

  private static let endBytes: Int = 200
  private static let byteOrderMark: [UInt8] = [0xEF, 0xBB, 0xBF]
  private static let idBytesMax: Int = 4 << 10

  /// The id of the last complete event that had one.
  private(set) var lastID: String?
  /// How long the server wants a client to wait before it reconnects.
  private(set) var retry: Duration?
  private let bytesMax: Int
  private var line: [UInt8] = []
  private var data: [UInt8] = []
  private var name: String = ""
  private var id: String?
  private var isOverlong: Bool = false
  private var followsReturn: Bool = false

  init(bytesMax: Int) { self.bytesMax = bytesMax }

  /// Drops the incomplete event of a stream that has ended.
  mutating func restart() {
    var fresh = ServerSentEvents(bytesMax: bytesMax)
    fresh.lastID = lastID
    fresh.retry = retry
    self = fresh
  }

  /// The events that these bytes complete, without those that have no data.
  mutating func parse(_ bytes: [UInt8]) -> [Event] {
    var events: [Event] = []
    var rest: ArraySlice<UInt8> = bytes[...]
    while !rest.isEmpty {
      if exchange(&followsReturn, with: false), rest.first == 0x0A { rest.removeFirst() }
      let part: ArraySlice<UInt8> = rest.prefix { $0 != 0x0A && $0 != 0x0D }
      line += part
      if Self.shorten(&line, above: bytesMax + Self.endBytes) { isOverlong = true }
      rest = rest[part.endIndex...]
      guard let end = rest.popFirst() else { break }
      followsReturn = end == 0x0D
      if !line.isEmpty {
        takeField(exchange(&line, with: []))
      } else if let event = takeEvent() {
        events.append(event)
      }
    }
    return events
  }

  /// Keeps both ends of what is too long, because a response has its id at one of them.
  private static func shorten(_ bytes: inout [UInt8], above limit: Int) -> Bool {
    guard bytes.count > limit else { return false }
    bytes = Array(bytes.prefix(2 * endBytes) + bytes.suffix(2 * endBytes))
    return true
  }

  private mutating func takeField(_ line: [UInt8]) {
    let whole: ArraySlice<UInt8> = line.trimmingPrefix(Self.byteOrderMark)
    let field: ArraySlice<UInt8> = whole.prefix { $0 != UInt8(ascii: ":") }
    let value: ArraySlice<UInt8> = whole.dropFirst(field.count + 1).trimmingPrefix([0x20])
    var text: String { String(decoding: value, as: UTF8.self) }
    switch String(decoding: field, as: UTF8.self) {
    case "data":
      if !data.isEmpty { data.append(0x0A) }
      data += value
      if Self.shorten(&data, above: bytesMax) { isOverlong = true }
    case "event": name = text
    case "id" where value.count <= Self.idBytesMax: id = text
    case "retry": retry = UInt32(text).map { .milliseconds($0) } ?? retry
    default: break
    }
  }

  private mutating func takeEvent() -> Event? {
    if let id = id.take() { lastID = id.isEmpty ? nil : id }
    defer {
      data = []
      name = ""
      isOverlong = false
    }
    guard !data.isEmpty else { return nil }
    let head = Array(data.prefix(Self.endBytes))
    let content: LineSplitter.Line =
      isOverlong ? .overlong(head: head, tail: data.suffix(Self.endBytes)) : .whole(data)
    return Event(name: name.isEmpty ? "message" : name, data: content)
  }
}
