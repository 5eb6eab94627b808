// `typed make` stores typed entities in the folder `a`, and `typed check` compares them with what
// was stored. typed.py runs it. Its types must stay as they are, because archives have their JSON.
import Aloft
import AloftNode
import AloftNodeJSON
import FoundationEssentials

/// Values whose JSON depends on the encoder's settings.
struct Parcel: Codable, Equatable {
  var addressee: String = "Amélie \"2\" a/b\\\n🙂"
  var sentAt: Date = .init(timeIntervalSince1970: 1_799_000_000.5)
  var id: UUID? = UUID(uuidString: "0F1E2D3C-4B5A-4978-8796-A5B4C3D2E1F0")
  var postage: Decimal? = Decimal(string: "4.95")
  var weight: Double = 0.3
  var barcode: UInt64 = .max
  var stamp: Data = .init([0, 251, 255, 254])
  var stops: [String: [Int?]] = ["north": [nil, 7], "south": []]
}

/// It keeps each parcel, and passes it on to the depot of its own name.
struct Counter: TypedEntity {
  static let kind: String = "counter"
  var parcels: [Parcel] = []

  mutating func handle(_ parcel: Parcel, _ context: inout EntityContext) throws -> Int {
    parcels.append(parcel)
    try context.send(.store(parcel, shelf: parcels.count), to: Depot.self, context.name)
    return parcels.count
  }
}

/// Only the check hosts depots, so their requests are stored undelivered.
struct Depot: TypedEntity {
  enum Request: Codable { case store(Parcel, shelf: Int) }
  static let kind: String = "depot"
  var shelves: [Int] = []

  mutating func handle(_ request: Request, _ context: inout EntityContext) -> Int {
    if case .store(let parcel, let shelf) = request {
      shelves.append(parcel == Parcel() ? shelf : 0)
    }
    return shelves.count
  }
}

/// Archives have it since format version 8.
struct Locker: TypedEntity {
  static let kind: String = "locker"
  static let version: Int = 2
  var codes: Set<Int> = []

  mutating func handle(_ code: Int, _ context: inout EntityContext) -> Bool {
    codes.insert(code).inserted
  }
}

@main
struct Typed: AsyncProgram {
  static func run() async throws {
    let runtime = try Runtime()
    let key = Array("a-key-for-this-test-data-alone".utf8)
    var options = NodeOptions(name: "a", keys: [key], data: "a")
    options.listen = SocketAddress("127.83.0.1", 21901)
    options.timing = .relaxed
    let node: Node = try await runtime.join(options)
    let counters = try await node.host(Counter.self, options: .init(durability: .durable))
    if CommandLine.arguments[1] == "make" {
      for _ in 1...3 { try await counters["main"].call(Parcel(), within: .seconds(100)) }
      let lockers = try await node.host(Locker.self, options: .init(durability: .durable))
      for code in [7, 3, 5] { try await lockers["main"].call(code, within: .seconds(100)) }
    } else {
      let depots = try await node.host(Depot.self, options: .init(durability: .durable))
      while try await node.entities(Counter.kind)["main"].describe()?.outbox.isEmpty == false {
        try await Task.sleep(for: .milliseconds(50))
      }
      let parcels: [Parcel] = try await counters["main"].state().parcels
      print(parcels.map { $0 == Parcel() }, try await depots["main"].state().shelves)
      if try await node.entities(Locker.kind)["main"].describe() != nil {
        let lockers = try await node.host(Locker.self, options: .init(durability: .durable))
        print(try await lockers["main"].state().codes.sorted())
      }
    }
    await runtime.shutdown(within: .seconds(10))
  }
}
