import Aloft
import Synchronization

/// A chat with 2,000 members, one of which never reads. All others receive every line, without
/// delay: the room queues little for the slow member, reports to speakers how many members they
/// have reached, and disconnects the slow one after a while.
@main
struct Room: AsyncProgram {
  static let members = 2_000
  static let lines = 40

  static func run() async throws {
    let runtime = try Runtime(.init(eventLoops: 2))
    let room = try runtime.registry.group("room")
    let missed = Atomic<Int>(0)
    var options = ConnectionOptions()
    (options.writeLowWater, options.writeHighWater) = (4 << 10, 16 << 10)
    options.writeQueueMax = 16 << 10
    options.writeStallTimeout = .seconds(2)
    options.awaitsOtherWriters = false  // A shutdown needn't wait for other members' lines.
    let address = SocketAddress(unixPath: "\0aloft room \(UInt32.random(in: 0 ... .max))")
    let listener = try await runtime.listen(on: address, options: options) { connection in
      try room.join(connection.connection)
      for try await line in connection.lines {
        room.broadcast(Message(copying: line + "\n")) { reached, members in
          missed.add(members - reached, ordering: .relaxed)
        }
      }
    }

    let deaf = try await runtime.connect(to: address, options: options)
    var others: [AsyncConnection] = []
    for _ in 1..<members { others.append(try await runtime.connect(to: address)) }
    while room.count < members { try await Task.sleep(for: .milliseconds(10)) }
    let heard = try await withThrowingTaskGroup(of: Int.self) { tasks in
      for (number, member) in others.enumerated() {
        tasks.addTask(executorPreference: member.eventLoop.executor) {
          try await take(part: number, member)
        }
      }
      var heard = 0
      for try await count in tasks { heard += count }
      return heard
    }
    print("heard \(heard) of \(others.count * lines), missed \(missed.load(ordering: .relaxed))")

    for member in others { await member.close() }
    // A member that doesn't read for two seconds is disconnected.
    while room.count > 0 { try await Task.sleep(for: .milliseconds(10)) }
    await deaf.close()
    await listener.close()
    await runtime.shutdown(within: .seconds(5))
    print("left \(runtime.statistics.open)")
  }

  /// Receives all lines, and sends one when it is this member's turn. Returns the number received.
  static func take(part number: Int, _ connection: AsyncConnection) async throws -> Int {
    if number == 0 { try await connection.write(text(number)) }
    var heard = 0
    for try await _ in connection.lines {
      heard += 1
      if heard == lines { break }
      if heard == number { try await connection.write(text(number)) }
    }
    return heard
  }

  static func text(_ number: Int) -> String {
    "\(number): " + String(repeating: "bla ", count: 2_048) + "\n"
  }
}
