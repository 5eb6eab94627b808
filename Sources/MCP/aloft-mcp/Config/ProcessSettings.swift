import AloftMCP

/// What an entry sets in place of `--share`, `--stateless`, `--spares` and `--processes`.
struct ProcessSettings: Equatable, Sendable {
  private(set) var isShared: Bool?
  private(set) var isStateless: Bool?
  private(set) var spares: Int?
  private(set) var processes: Int?

  init() {}

  init(_ entry: JSONText) throws(Complaint) {
    isShared = try Self.flag("share", in: entry)
    isStateless = try Self.flag("stateless", in: entry)
    spares = try Self.count("spares", in: entry, from: 0)
    processes = try Self.count("processes", in: entry, from: 1)
  }

  private static func flag(_ name: String, in entry: JSONText) throws(Complaint) -> Bool? {
    guard let value = entry[name], value.kind != .null else { return nil }
    guard let flag = value.boolean else {
      throw Complaint("\"\(name)\" must be true or false, not \(value.text)")
    }
    return flag
  }

  private static func count(_ name: String, in entry: JSONText, from least: Int) throws(Complaint)
    -> Int?
  {
    guard let value = entry[name], value.kind != .null else { return nil }
    guard let count = value.integer, (least...100).contains(count) else {
      throw Complaint("\"\(name)\" must be a number from \(least) to 100, not \(value.text)")
    }
    return count
  }
}
