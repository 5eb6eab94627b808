import AloftMCP

/// Reads all pages of one list from a process, and tells the server's ``Catalog`` of them.
final class ListRequest {
  typealias Outcome = Result<Listing, Complaint>

  private static let pagesMax: Int = 1_000

  private let kind: ListKind
  private let server: Upstream
  private let params: JSON?
  private let request: Request?
  private let send: (Call) -> Void
  private var listing = Listing()
  private var cursors: Set<String> = []
  private var pageCount: Int = 0
  private weak var call: Call?

  init(
    _ kind: ListKind, of server: Upstream, params: JSON?, for request: Request? = nil,
    send: @escaping (Call) -> Void
  ) {
    self.kind = kind
    self.server = server
    self.params = params
    self.request = request
    self.send = send
  }

  func cancel() { call?.cancel(reason: "the list has taken too long") }

  func start(from cursor: JSON? = nil, completion: @escaping (Outcome) -> Void) {
    let params: JSON? = params?.with("cursor", cursor) ?? cursor.map { ["cursor": $0] }
    let page = Call(kind.method, params, for: request) { [self] outcome in
      switch outcome {
      case .result(let result):
        if let next = append(result) { return start(from: next, completion: completion) }
      case .error(let error) where pageCount > 0:
        listing.addFault("\(kind.method) ends early: \(Redaction.start(of: error.bytes))")
      case .error(let error):
        // Many servers declare resources, and don't know the method for templates.
        if error["code"]?.asInteger == -32601 { break }
        return completion(.failure(Complaint(Redaction.start(of: error.bytes))))
      case .lost(let reason): return completion(.failure(Complaint(reason)))
      case .cancelled: return completion(.failure(Complaint("it has not answered in time")))
      }
      completion(.success(listing))
    }
    call = page
    send(page)
  }

  /// Returns the cursor of the next page.
  private func append(_ page: JSON) -> JSON? {
    server.learn(page)
    pageCount += 1
    let known: Int = listing.receivedCount
    for entry in page[kind.rawValue]?.asElements ?? [] { listing.append(entry, of: kind) }
    guard let next = page["nextCursor"], next.asString != nil else { return nil }
    guard pageCount < Self.pagesMax else {
      listing.addFault("\(kind.method) is cut off after \(Self.pagesMax) pages")
      return nil
    }
    // Some servers give their last page a cursor that leads back to an earlier one.
    guard cursors.insert(next.text).inserted || listing.receivedCount > known else { return nil }
    return next
  }
}
