import Aloft
import AloftNode
import AloftNodeJSON

/// One call of a typed entity, or of a handler of bytes whose state is as large.
enum EntityCase: String, CaseIterable {
  case typed, bytes
  case typedLarge = "typed-large"
  case typedLine = "typed-line"
  case typedRead = "typed-read"
  case bytesLarge = "bytes-large"

  /// Under Valgrind on a slow machine, all callers' first calls take more than the default limit.
  private static let limit: Duration = .seconds(300)

  private struct Cart: TypedEntity {
    struct Line: Codable {
      var product: String
      var count: Int
      var cents: Int
    }

    enum Request: Codable {
      case fill(Int)
      case add(Int)
      case raise(Int)
      case peek
    }

    static let kind: String = "cart"
    var total: Int = 0
    var lines: [Line] = []

    mutating func handle(_ request: Request, _ context: inout EntityContext) -> Int {
      switch request {
      case .fill(let count):
        total = 1
        lines = (0..<count).map { Line(product: "product-\($0)", count: 1, cents: 1_999) }
      case .add(let amount): total += amount
      case .raise(let line): lines[line].count += 1
      case .peek: break
      }
      return total
    }
  }

  /// Takes a message for its state, and without one changes a byte.
  private struct Bytes: EntityHandler {
    func received(_ entity: Entity, _ message: [UInt8]) async throws -> [UInt8] {
      var state: [UInt8] = message.isEmpty ? entity.state : message
      state[0] &+= 1
      try entity.save(state)
      return [state[0]]
    }
  }

  func prepare(_ rig: Rig) async throws -> Work {
    let node: Node = try await rig.join()
    let options = EntityOptions(durability: .durable)
    let carts: TypedEntities<Cart> = try await node.host(Cart.self, options: options)
    let plain: Entities = try await node.entities("bytes", options: options) { _ in Bytes() }
    let names: [String] = (0..<Rig.callerCount).map(String.init)
    for name in names {
      try await carts[name].call(.fill(self == .typed || self == .bytes ? 0 : 1_000))
      try await plain[name].call(carts[name].untyped.describe()?.state ?? [])
    }
    return rig.callers { caller, count in
      let name: String = names[caller]
      for index in 0..<count {
        switch self {
        case .typed, .typedLarge: try await carts[name].call(.add(1), within: Self.limit)
        case .typedLine: try await carts[name].call(.raise(index % 1_000), within: Self.limit)
        case .typedRead: try await carts[name].call(.peek, within: Self.limit)
        case .bytes, .bytesLarge: try await plain[name].call([UInt8](), within: Self.limit)
        }
      }
    }
  }
}
