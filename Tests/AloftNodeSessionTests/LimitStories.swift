import Aloft
import AloftClientCore
import AloftCluster
import AloftNode
import Foundation
import NodeSupport
import TestSupport
import Testing

/// Limits on what is waited for, and on how long things are kept.
@Suite(.serialized)
struct LimitStories {
  @Test("A limit that isn't of whole seconds is waited for", arguments: [300, 1_200])
  func join(milliseconds: Int) async throws {
    let data = FileManager.default.temporaryDirectory.appendingPathComponent(UUID().uuidString)
    defer { try? FileManager.default.removeItem(at: data) }
    let runtime = try Runtime(.init(eventLoops: 1, connectionsMax: 64))
    var options = NodeOptions(name: "alone", keys: [TestNode.key], data: data.path)
    // Nobody listens there, and nobody lets it in.
    options.seeds = [SocketAddress(text: "127.0.0.1:1")!]
    let begin = ContinuousClock.now
    await #expect(throws: (any Error).self) {
      _ = try await runtime.join(options, within: .milliseconds(milliseconds)) { _ in }
    }
    #expect(ContinuousClock.now - begin >= .milliseconds(milliseconds))
    await runtime.shutdown(within: .seconds(1))
  }

  @Test("A limit of sessions is logged at the node that was asked")
  func logged() async throws {
    let data = try DataDirectories()
    let node = try await TestNode("a", seeds: [], data: data["a"])
    let lines: Guarded<[String]> = .init([])
    node.runtime.logLimits { line in lines.with { $0.append(line) } }
    await #expect(throws: SessionFailure.self) {
      _ = try await node.node.sessions.create(
        state: [UInt8](repeating: 1, count: 100_000), options: SessionOptions(durability: .durable))
    }
    #expect(lines.now.count { $0.contains("the limit session size") } == 1)
    await node.end()
  }

  private static let day = Duration.seconds(86_400)

  @Test("A time-out is kept as it's given, or refused with what is possible")
  func timeouts() async throws {
    let data = try DataDirectories()
    let node = try await TestNode("a", seeds: [], data: data["a"])
    var sessions = node.node.sessions
    sessions.patience = .seconds(Int64.max)
    let durable = SessionOptions(durability: .durable)
    let made = try await sessions.create(idleTimeout: Self.day * 45, options: durable)
    let kept = await sessions.here { inner in
      inner.store.find(made.id).map { inner.store.info($0).idleTimeoutMs }
    }
    let givenMs: UInt32 = 45 * 86_400_000
    #expect(kept == givenMs)
    let refused = await #expect(throws: SessionFailure.self) {
      _ = try await sessions.create(idleTimeout: Self.day * 60, options: durable)
    }
    #expect(refused?.code == .invalid && refused?.description.contains("49 days") == true)
    let failure = await #expect(throws: NodeFailure.self) {
      _ = try await node.node.call(1, [1], within: Self.day * 60)
    }
    #expect(failure?.description.contains("49 days") == true)
    let told = await withCheckedContinuation { continuation in
      node.node.eventLoop.engineLoop.executeUnrefused {
        node.node.call(1, [UInt8]().span.bytes, within: Self.day * 60) { _, error in
          continuation.resume(returning: error)
        }
      }
    }
    #expect(told == .tooLarge)
    await node.end()
  }
}
