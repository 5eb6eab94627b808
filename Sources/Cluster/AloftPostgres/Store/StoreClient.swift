package import AloftSession

/// The calls that a running node makes on one connection: to PostgreSQL, or to a simulated
/// database. They block.
package protocol StoreClient: SessionJournal, Sendable {
  /// Whether more than one disk has the entry that was appended last.
  var isLastEntryReplicated: Bool { get }
  func connect() throws
  func prepare() throws
  func perform(_ request: LogCall) throws -> LogReading
  func skipIndexes(beyond known: UInt64) throws
  func leaveServer()
  func replaceConnection()
  func probe() throws
  func interrupt()
  func close()
}

extension PostgresStore: StoreClient {}
