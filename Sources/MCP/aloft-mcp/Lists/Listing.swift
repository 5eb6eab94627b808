import AloftMCP

/// All pages of one list of a server, with only such entries as clients accept.
struct Listing: Equatable {
  private static let faultsMax: Int = 10

  private(set) var entries: [JSON] = []
  /// A sentence for each of the first entries that were mended or left out.
  private(set) var faults: [String] = []
  /// The entries as the server wrote them. Some servers have another order in each process.
  private var texts: Set<String> = []
  private var keys: Set<String> = []

  /// How many different entries the server has sent.
  var receivedCount: Int { texts.count }

  static func == (first: Listing, second: Listing) -> Bool { first.texts == second.texts }

  mutating func append(_ entry: JSON, of kind: ListKind) {
    guard texts.insert(entry.text).inserted else { return }
    let key: String = entry[kind.key]?.asString ?? ""
    var subject: String { "'\(key.prefix(100))' in \(kind.method)" }
    var validator = EntryValidator(kind)
    do throws(Complaint) {
      let valid: JSON = try validator.validate(entry)
      guard keys.insert(key).inserted || kind != .tools else {
        throw Complaint("an earlier tool has that name")
      }
      entries.append(valid)
      guard !validator.mended.isEmpty else { return }
      addFault("\(subject) is mended: invalid \(validator.mended.joined(separator: ", "))")
    } catch { addFault("\(subject) is left out: \(error)") }
  }

  mutating func addFault(_ fault: String) {
    if faults.count < Self.faultsMax { faults.append(fault) }
  }
}
