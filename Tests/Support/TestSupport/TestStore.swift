import Foundation

/// The connection string of a PostgreSQL server, if this run's clusters are to be kept there:
/// `script/parts/with-postgres` sets it.
public let testStore: String? = ProcessInfo.processInfo.environment["ALOFT_TEST_STORE"]

/// The name for a cluster in that store, from the folder in which its nodes' data would be.
public func testSchema(data: String) -> String {
  URL(fileURLWithPath: data).deletingLastPathComponent().lastPathComponent
}
