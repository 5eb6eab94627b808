import AloftAtomics
import AloftQueue
import Glibc
import Synchronization
import Testing

/// Memory for the pools of these tests, counted: malloc's, so that AddressSanitizer sees leaks.
enum CountedMemory {
  static let bytes = Atomic<Int>(0)

  static let source = MessageMemorySource(
    allocate: { bytes in
      CountedMemory.bytes.add(bytes, ordering: .relaxed)
      return .allocate(byteCount: bytes, alignment: 128)
    },
    free: { memory, bytes in
      // Whoever reads on reads this.
      memory.initializeMemory(as: UInt8.self, repeating: 0xEE, count: bytes)
      CountedMemory.bytes.subtract(bytes, ordering: .relaxed)
      memory.deallocate()
    })
}

/// What the engine does: tells a message's release whose pool the calling thread uses.
enum ThreadPool {
  /// The calling thread is the pool's owner from here on; of none with nil.
  static func use(_ pool: MessagePool?) { ThreadLocal.messagePool = pool?.address ?? 0 }

  /// Runs `body` as the owner of a pool, which ends afterwards.
  static func with<Value>(
    emptyBytesMax: Int = .max, arenaBytes: Int = 0, arenasMax: Int = 0, keepsSpares: Bool = false,
    _ body: (MessagePool) throws -> Value
  ) rethrows -> Value {
    let pool = MessagePool(
      source: CountedMemory.source, arenaBytes: arenaBytes, arenasMax: arenasMax,
      emptyBytesMax: emptyBytesMax, keepsSpares: keepsSpares)
    use(pool)
    defer {
      use(nil)
      pool.end()
    }
    return try body(pool)
  }
}

/// All that counts the bytes of `CountedMemory`, one test at a time.
@Suite(.serialized)
enum MessageMemoryTests {}

extension MessageBlock {
  /// Marks the block's first bytes and its last with its number, to find out if another has them.
  func fill(_ number: UInt64) {
    for place in marked {
      header.pointee.bytes.storeBytes(
        of: mark(number, place), toByteOffset: place, as: UInt8.self)
    }
    header.pointee.tag = number
  }

  func isFilled() -> Bool {
    marked.allSatisfy {
      header.pointee.bytes.load(fromByteOffset: $0, as: UInt8.self) == mark(header.pointee.tag, $0)
    }
  }

  private var marked: [Int] {
    let count = Int(header.pointee.count)
    return Array(0..<min(count, 24)) + (count > 24 ? Array(max(24, count - 8)..<count) : [])
  }

  private func mark(_ number: UInt64, _ place: Int) -> UInt8 {
    UInt8(truncatingIfNeeded: (number &+ UInt64(place)) &* 0x9E37_79B9_7F4A_7C15 >> 40)
  }
}
