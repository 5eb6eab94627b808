import Aloft
import AloftNode

/// One for each device. Its state names the mailbox of the device's connection.
struct Device: EntityHandler {
  let registry: Registry
  let census: EntityReference

  func received(_ entity: Entity, _ message: [UInt8]) async throws -> [UInt8] {
    if message.first == UInt8(ascii: "@") {  // The device has spoken on this connection.
      try entity.save(message)
      try entity.setAlarm(after: .seconds(5))
      try await entity.flush(.resumable)  // Whoever is counted has an alarm that ends it.
      return try await census.call(Array("+\(entity.name)".utf8))
    }
    if entity.state.isEmpty { return Array("offline".utf8) }
    return try await registry.call(message, to: entity.text)
  }

  func alarm(_ entity: Entity) async throws {  // It has been silent for five seconds.
    try await census.call("-\(entity.name)")
    try entity.save([])
  }
}

/// The singleton, which knows who is online and reports their number every second.
struct Census: EntityHandler {
  var online: Set<Substring>

  mutating func received(_ entity: Entity, _ message: [UInt8]) throws -> [UInt8] {
    let text = String(decoding: message, as: UTF8.self)
    let before: Int = online.count
    if text.first == "+" { online.insert(text.dropFirst()) }
    if text.first == "-" { online.remove(text.dropFirst()) }
    if online.count != before { try entity.save(online.joined(separator: " ")) }
    if !entity.hasAlarm { try entity.setAlarm(after: .seconds(1)) }
    return Array("\(online.count)".utf8)
  }

  func alarm(_ entity: Entity) throws {
    print("\(online.count) online")
    try entity.setAlarm(after: .seconds(1))
  }
}

/// Passes commands to a device's connection.
final class Wire: MailboxHandler {
  let connection: Connection
  init(_ connection: Connection) { self.connection = connection }

  func received(_ mailbox: Mailbox, _ message: consuming Message) {
    message.reply("\(connection.write(message.text + "\n"))")
  }
}

/// `example-hub NAME [SEED]`. Its clients send `hello DEVICE`, `send DEVICE TEXT` and `count`.
@main
struct Hub: AsyncProgram {
  static func run() async throws {
    let name: String = CommandLine.arguments.dropFirst().first ?? "a"
    var options = NodeOptions(name: name, keys: [Array("a key for all nodes".utf8)], data: name)
    options.seeds = CommandLine.arguments.dropFirst(2).compactMap { SocketAddress(text: $0) }
    options.timing = .relaxed  // Nodes on one machine delay each other.
    let runtime = try Runtime()
    let node = try await runtime.join(options)
    let durable = EntityOptions(durability: .durable)  // The default needs three nodes.
    let census = try await node.entities("census", options: durable) {
      Census(online: Set($0.text.split(separator: " ")))
    }["all"]
    let devices = try await node.entities("device", options: durable) { _ in
      Device(registry: runtime.registry, census: census)
    }
    var clients = ConnectionOptions()
    clients.awaitsOtherWriters = false  // A client's own task writes all answers.
    let listener = try await runtime.listen(on: .init("127.0.0.1", 0), options: clients) { client in
      let wire = try await runtime.mailbox(on: client.eventLoop, handler: Wire(client.connection))
      defer { wire.close() }
      let address: String = "@\(UInt64.random(in: 0 ... .max))"
      try runtime.registry.register(address, wire)
      for try await line in client.lines {
        let words: [String] = line.split(separator: " ", maxSplits: 2).map(String.init)
        var reply: String = "unknown command"
        do {
          switch (words.first, words.count) {
          case ("hello", 2): reply = try await devices[words[1]].call(address)
          case ("send", 3): reply = try await devices[words[1]].call("do \(words[2])")
          case ("count", 1): reply = try await census.call("?")
          default: break
          }
        } catch { reply = "failed: \(error)" }
        try await client.write(reply + "\n")
      }
    }
    print("seed \(await node.address) clients \(listener.address)")
    await ShutdownSignal.wait(orInputPipeCloses: true)
    await runtime.shutdown(within: .seconds(20))
  }
}
