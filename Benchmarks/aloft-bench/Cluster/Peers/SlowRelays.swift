import BenchHarness
import BenchSupport
import Foundation

/// The distance between the servers of one system: a `slow_relay.c` before each that others dial.
package final class SlowRelays {
  /// In each direction.
  static let delayMicroseconds: Int = 500
  /// The word of a config.
  static let word: String = "delay=\(Double(delayMicroseconds) / 1e3)ms"

  private let program: String
  private var relays: [Child] = []

  init(_ machine: Machine) throws {
    program = machine.peers + "/slow-relay"
    guard FileManager.default.isExecutableFile(atPath: program) else {
      throw BenchError("this part needs \(program), which only a clone of Aloft has")
    }
  }

  /// Returns the port at which a loopback port, or the path of a socket, is reached with the delay.
  func port(before target: String) throws -> UInt16 {
    let relay = try Child(
      path: program, arguments: ["\(Self.delayMicroseconds)", target], cpu: nil)
    relays.append(relay)
    return try relay.readPort()
  }
}
