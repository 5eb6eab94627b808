import ArgumentParser
import BenchSupport
import Foundation

/// Clients of a tool server, each with a connection. Obeys lines of standard input until it closes:
///
///     sessions COUNT               begins sessions, which stay without a connection
package struct RoleCalls: ParsableCommand {
  package static let configuration = CommandConfiguration(
    commandName: "role-calls", abstract: "Calls tools for the bench.", shouldDisplay: false)

  @Option(help: "The server's port on 127.0.0.1.") var port: UInt16

  package init() {}

  package func run() throws {
    let load = try CallLoad(port: port)
    while let line = readLine() {
      let words = line.split(separator: " ").map(String.init)
      let numbers = words.dropFirst().compactMap { Int($0) }
      let answer =
        switch (words.first, numbers.count) {
        case ("sessions", 1): try waitFor { try await load.beginSessions(numbers[0]) }
        default: throw BenchError("an order that isn't known: \(line)")
        }
      try FileHandle.standardOutput.write(contentsOf: Data("did \(answer)\n".utf8))
    }
  }
}
