import Aloft
import AloftHTTP
import AloftNode
import AloftNodeHTTP
import ArgumentParser
import BenchSupport

/// A node that serves one topic over HTTP: POST publishes, and GET reads. It prints `ready PORT`,
/// and leaves when standard input closes.
package struct RoleTopic: ParsableCommand {
  package static let configuration = CommandConfiguration(
    commandName: "role-topic", abstract: "A node with a topic under test.", shouldDisplay: false)

  @Argument(help: "Its number; 0 founds the cluster.") var number: UInt16
  @Argument(help: "The port of node 0, which those of the others follow.") var firstPort: UInt16
  @Argument(help: "The folder of all nodes' data.") var folder: String
  @Argument(help: "Connections to make room for.") var connections: Int

  package init() {}

  package func run() throws {
    let runtime = try Runtime(.init(eventLoops: 1, connectionsMax: connections))
    var options = NodeOptions(
      name: "n\(number)", keys: [Array("the key of the bench's topic".utf8)],
      data: "\(folder)/\(number)")
    options.listen = SocketAddress("127.0.0.1", firstPort + number)
    options.seeds = number == 0 ? [] : [SocketAddress("127.0.0.1", firstPort)]
    let listener: Listener = try waitFor { [options] in
      let topic: Topic = try await runtime.join(options).sessions.topic("bench")
      let server = HTTPServer { request in
        if request.method == .get { return .events(of: [topic], resuming: request) }
        return .text("\(try await topic.publish(request.body.collect()))")
      }
      return try await runtime.listen(on: .init("127.0.0.1", 0), handler: server)
    }
    RoleOutput.say("ready \(listener.address.port ?? 0)")
    while readLine() != nil {}
    try waitFor { await runtime.shutdown(within: .milliseconds(100)) }
  }
}
