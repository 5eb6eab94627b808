import AloftClientCore
import AloftEngine
import AloftSim

extension NodeSim {
  /// The default options of a client of these hosts.
  static func clientOptions(for hosts: [SimHost], as principal: String) -> ClientOptions {
    guard let token = ClientToken(principal: principal, expiry: 0, key: key) else {
      preconditionFailure("the simulator's key is invalid")
    }
    return ClientOptions(addresses: hosts.map(\.sessionAddress), token: token)
  }

  /// Starts a client in a process of its own.
  func startClient(_ name: String, _ options: ClientOptions) throws -> SimCaller {
    let loop: EventLoop = try makeLoop(in: makeProcess())
    let client = try SessionClientCore(options, on: loop)
    let caller = SimCaller(name, .client(client), on: loop, in: self)
    caller.perform { client.start() }
    return caller
  }
}
