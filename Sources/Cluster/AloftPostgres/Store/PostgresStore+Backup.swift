package import AloftSession

extension PostgresStore {
  /// Runs `body`, whose reads all see the same moment. It gets an index above all of that moment.
  package func withSnapshot(_ body: (_ index: UInt64) throws -> Void) throws {
    try inSnapshot { try body(connection.row("select nextval(\(sequence))")[0].number) }
  }

  /// Shows servers and poolers that the transaction isn't abandoned.
  package func keepAlive() throws { try connection.execute("select") }

  /// Fills a schema in which no node has run, wholly or not at all.
  /// - Parameters:
  ///   - index: that of the images; later ones are greater.
  ///   - entry: the log's first one.
  ///   - next: returns images, and nil after the last ones.
  package func restore(index: UInt64, entry: [UInt8]?, _ next: () throws -> [SlotImage]?) throws {
    try prepare()
    try transaction("; " + Self.longTransaction(idle: "0")) {
      try connection.execute(
        "set local search_path = \(schema.quoted); lock table leader in exclusive mode")
      let sql: String = "select term > 0 or last > 0 or exists (select from images) from leader"
      guard try connection.row(sql)[0].number == 0 else {
        throw PostgresError(
          "the schema \(schema.quoted) has a cluster already, and nothing is overwritten: give the "
            + "new cluster another name, or stop all nodes and drop the schema")
      }
      try call("skip_indexes", [.bigint(index)])
      if let entry {
        try connection.row(
          """
          with first as (insert into log values (nextval('indexes'), 0, $1) returning index)
          update leader set last = (select index from first) returning last
          """, [.bytes(entry)])
      }
      while let images: [SlotImage] = try next() {
        for batch in Self.batches(images) {
          try call("put_images", [.bigint(index)] + Self.values(batch))
        }
      }
    }
  }
}
